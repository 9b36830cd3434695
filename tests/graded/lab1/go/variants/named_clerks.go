package main

// In EECS 491 (2025), a clerk without a name takes one from a counter of its process. Each of our clerks is a process,
// so they would all be the same client. Other clerks get no name, because some would send Pings with it.
//
//lab:if pbservice ^func MakeClerk\([^,)]{1,80}, ?(\w{1,80}) string\)[^}]{0,400}\b\1 ?== ?""

import (
	"fmt"

	"labs/kit/internal/node"
)

func init() {
	clerkName = func() string { return fmt.Sprintf("%s.%d", node.Name, node.Lives) }
}
