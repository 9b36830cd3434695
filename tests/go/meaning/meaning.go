// Package meaning ends the program with a panic that shows the rules under which it was built.
package meaning

import (
	_ "embed"
	"fmt"
	"math/rand"
	"time"
)

//go:embed [^x]*.txt
var data string

func loops() (seen []int) {
	var later []func() int
	for _, n := range []int{0, 1} {
		later = append(later, func() int { return n })
	}
	for n := 0; n < 2; n++ {
		later = append(later, func() int { return n })
	}
	for _, read := range later {
		seen = append(seen, read())
	}
	return seen
}

func recoversNil() (isNil bool) {
	defer func() { isNil = recover() == nil }()
	panic(nil)
}

func seeded() int {
	rand.Seed(1)
	return rand.Int()
}

// Show is small and generic, so that its code ends up in the package of its caller.
func Show[T any](describe func() T) {
	panic(describe()) // shown
}

// Rules describes what depends on the versions of Go and of the module.
func Rules() string {
	return fmt.Sprintln("rules:", loops(), recoversNil(), seeded() == seeded(), cap(time.After(time.Hour)), data)
}
