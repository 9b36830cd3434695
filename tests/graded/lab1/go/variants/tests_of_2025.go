package main

// Since 2025, the tests of EECS 491 let a Get wait forever at a primary that is cut off. That skeleton has a channel.
//
//lab:if pbservice ^func StartServer\([^)]{0,200}<-chan\b
//lab:sets partitioned_get_ends false
