package main

// The sharding project of EECS 491 has its own copy of paxos and paxosrsm, but it is lab 3 only.
//
//lab:if shardmaster,shardkv \bpackage\b
//lab:if paxosrsm ^func MakeRSM\(
//lab:unless kvpaxos \bpackage\b
//lab:absent
