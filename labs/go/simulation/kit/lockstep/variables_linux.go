package lockstep

// To read its variables, the process forks. It has one thread, so the copy is complete. All that the reader allocates
// ends with the copy, and so cannot move a garbage collection of the run.

import (
	"runtime/debug"
	"syscall"
	"time"
	"unsafe"

	"labs/kit/internal/node"
	"labs/kit/internal/variables"
)

const (
	hasReader        = true
	maxSecondsOfCopy = 10   // of CPU time. The harness's watchdog rests meanwhile.
	atomicWrite      = 4096 // PIPE_BUF. With frames up to this size, a copy that is killed leaves no half frame.
)

// answerWithVariables lets a copy send the variables in pieces. The number of the answer is 0 if it has sent them all.
// start is the time at which the run began.
//
//go:noinline
func answerWithVariables(start int64) {
	// Without any flags, clone is a fork whose end sends no signal.
	pid, _, failure := syscall.RawSyscall6(syscall.SYS_CLONE, 0, 0, 0, 0, 0, 0)
	if failure == 0 && pid == 0 {
		runCopy(start)
	}
	status := int32(-1)
	for failure == 0 {
		_, _, err := syscall.RawSyscall6(syscall.SYS_WAIT4, pid, uintptr(unsafe.Pointer(&status)), syscall.WALL, 0, 0, 0)
		if err != syscall.EINTR {
			break
		}
	}
	write(appendHeader(stacks[:0], answer, int64(status), 0))
}

// runCopy never returns.
func runCopy(start int64) {
	dieWithHarness() // here, that means with the server
	// If the copy crashes, its report must not appear in the server's log.
	syscall.Close(syscall.Stdout)
	syscall.Close(syscall.Stderr)
	syscall.Setrlimit(syscall.RLIMIT_CPU, &syscall.Rlimit{Cur: maxSecondsOfCopy, Max: maxSecondsOfCopy})
	debug.SetGCPercent(-1)

	rest := variables.Encode(node.Roots(), time.Unix(0, start))
	for len(rest) > 0 {
		size := atomicWrite - headerSize
		if size > len(rest) {
			size = len(rest)
		}
		write(append(appendHeader(stacks[:0], piece, 0, size), rest[:size]...))
		rest = rest[size:]
	}
	syscall.Exit(0)
}
