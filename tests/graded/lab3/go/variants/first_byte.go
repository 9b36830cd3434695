package main

// EECS 491 gives its students a function that hashes the whole key. Our tests choose a shard with a key's first byte.
// The old body stays behind the new one, so that its imports are still used and all lines keep their numbers.
//
//lab:if common \bNShards\s*=
//lab:edit common ^func Key2Shard\((\w+) string\) int \{ => \g<0> return int((\1 + "\\x00")[0]) % NShards;
