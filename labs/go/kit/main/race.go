//go:build race

package main

import (
	"log"
	"os"
	"syscall"
)

// By default, the race detector prints a race and goes on, so the test would pass. It reads its options only when the
// process starts. So the program replaces itself once, with the option that makes a race end the process.
func init() {
	const options = "halt_on_error=1 atexit_sleep_ms=0"
	if os.Getenv("GORACE") != options {
		os.Setenv("GORACE", options)
		log.Fatal(syscall.Exec(os.Args[0], os.Args, os.Environ()))
	}
}
