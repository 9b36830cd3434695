package main

// In EECS 491, the masters call the groups. So a group's StartServer has no parameter for the masters.
//
//lab:if shardmaster,shardkv ^type ShardMasterImpl struct|^func StartServer\(\w+ int64, \w+ \[\]string, \w+ int\)
//lab:unless shardkv ^func StartServer\(([^,)]{1,80},){3}\s*\w
//lab:sets masters_push true
//lab:edition eecs491
