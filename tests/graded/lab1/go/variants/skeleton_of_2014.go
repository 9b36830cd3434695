package main

// The skeleton of 2014, which Columbia's COMS 4113 uses, has PutHash in place of Append.
//
//lab:if pbservice \) PutHash\(
//lab:unless pbservice \) Append\(
//lab:remark This is the skeleton of 2014, which has no Append. Each test that appends will fail.

func init() { withoutAppend = "this is the skeleton of 2014, which has PutHash in place of Append" }
