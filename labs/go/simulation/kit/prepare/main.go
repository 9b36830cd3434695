// The helper of a build for the simulation. It is built with the same changes to Go's library as the servers.
//
//	prepare check       prints a checksum that must depend on LAB_SEED, and on nothing else
//	prepare FILE...     inserts the calls of kit/lockstep into these files
package main

import (
	"fmt"
	"log"
	"os"
)

func main() {
	if len(os.Args) == 2 && os.Args[1] == "check" {
		fmt.Printf("checksum %x\n", check())
		return
	}
	for _, file := range os.Args[1:] {
		source, err := os.ReadFile(file)
		if err == nil {
			err = os.WriteFile(file, withHooks(source), 0o666)
		}
		if err != nil {
			log.Fatal(err)
		}
	}
}
