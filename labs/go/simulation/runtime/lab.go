// This file joins Go's own package runtime in a build for the simulation. stdlib_overlay.py has the edits that call it.

package runtime

import _ "unsafe" // for go:linkname

// LabBefore is called before the program uses a file or a socket, starts another program, or exits.
var LabBefore = func(what, name string, status int) {}

// LabPrints counts the writes to standard output and error.
var LabPrints int

var (
	labSeed   uint64
	labWall   int64    // the latest reading of the wall clock
	labSteps  uint64   // the number of steps since the clock last moved
	labDriver guintptr // the goroutine in LabWait, if any
	labNext   int64    // the time of the next timer, or 0

	// The runtime's random numbers begin anew in each step. So a line that a student adds to print a map changes
	// nothing in later steps. Those of the solution go on, and do not depend on the time at which they are drawn.
	labOfRuntime, labOfSolution uint64
)

func init() {
	labSeed = labSetting("LAB_SEED")
	labOfSolution = labSeed
	LabAdvance(int64(labSetting("LAB_NOW")))
}

func labSetting(name string) (number uint64) {
	for _, digit := range gogetenv(name) {
		number = 10*number + uint64(digit-'0')
	}
	return number
}

// labNextRandom is the generator SplitMix64.
//
//go:nosplit
func labNextRandom(state *uint64) uint64 {
	*state += 0x9e3779b97f4a7c15
	z := *state
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// labRand decides the order of goroutines and of maps, and the case of a select.
//
//go:nosplit
func labRand() uint64 { return labNextRandom(&labOfRuntime) }

// labFill makes the key of the hash function of maps.
func labFill(key []byte) {
	for i := range key {
		key[i] = byte(labRand())
	}
}

// labVictim chooses the entry that leaves the cache of line numbers. A look at the stacks changes that cache, so with
// labRand, it would change how many random numbers a later step uses.
func labVictim(entries uint32) uint32 {
	labVictims++
	return labVictims % entries
}

var labVictims uint32

// LabRand is the source of math/rand and crypto/rand.
//
//go:linkname LabRand
func LabRand() uint64 { return labNextRandom(&labOfSolution) }

// LabGoroutine returns the id of the running goroutine.
func LabGoroutine() uint64 { return uint64(getg().goid) }

// LabPid replaces os.Getpid.
func LabPid() int { return int(labSeed>>32%4_000_000) + 2 }

// labNow replaces time.Now. Solutions make identifiers of the wall clock. So it never shows the same nanosecond twice,
// and that of each server is a little ahead.
func labNow() (sec int64, nsec int32, mono int64) {
	labWall++
	if wall := faketime + int64(labSeed%100_000); wall > labWall {
		labWall = wall
	}
	return labWall / 1e9, int32(labWall % 1e9), faketime
}

// LabAdvance sets the clock, and begins a step.
func LabAdvance(now int64) {
	labSteps++
	if now > faketime {
		faketime, labSteps = now, 0
	}
	labOfRuntime = labSeed ^ uint64(faketime)*0xd1342543de82ef95 ^ labSteps<<48
}

// LabWait returns when all other goroutines are blocked. The result is the time of the next timer, or 0.
func LabWait() int64 {
	labDriver.set(getg())
	gopark(nil, nil, waitReasonZero, 0, 1)
	return labNext
}

// labIdle is called by the scheduler when it has nothing to run. It returns the goroutine to wake.
func labIdle(now, next int64) (*g, bool) {
	driver := labDriver.ptr()
	labDriver, labNext = 0, next
	return driver, false
}

// LabShare maps a file that the harness can read, or private memory if the descriptor is -1. It returns the address.
// Unlike syscall.Mmap, it allocates nothing.
func LabShare(descriptor int32, size uintptr) uintptr {
	const mapShared = 1
	flags := int32(mapShared)
	if descriptor < 0 {
		flags = _MAP_ANON | _MAP_PRIVATE
	}
	address, failure := mmap(nil, size, _PROT_READ|_PROT_WRITE, flags, descriptor, 0)
	if failure != 0 {
		throw("cannot map the file for the lines that run")
	}
	return uintptr(address)
}
