// The helper of a build for the simulation. It is built with the same changes to Go's library as the servers.
//
//	prepare check                   prints a checksum that must depend on LAB_SEED, and on nothing else
//	prepare hooks FILE...           inserts the calls of kit/lockstep into these files
//	prepare lines OFFSET:FILE...    inserts those of kit/lines, which give line n the number OFFSET+n
package main

import (
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
)

func main() {
	switch arguments := os.Args[2:]; os.Args[1] {
	case "check":
		fmt.Printf("checksum %x\n", check())
	case "hooks":
		for _, file := range arguments {
			rewrite(file, withHooks)
		}
	case "lines":
		for _, argument := range arguments {
			digits, file, _ := strings.Cut(argument, ":")
			offset, _ := strconv.Atoi(digits)
			rewrite(file, func(source []byte) []byte { return withLines(source, offset) })
		}
	}
}

func rewrite(file string, change func([]byte) []byte) {
	source, err := os.ReadFile(file)
	if err == nil {
		err = os.WriteFile(file, change(source), 0o666)
	}
	if err != nil {
		log.Fatal(err)
	}
}
