package lockstep

// An endless loop usually contains other loops, and calls functions that have some. To name the right one, this file
// watches the hooks for a while, and reports the outermost loop that has begun a turn.

import (
	"runtime"
	"runtime/debug"
)

const (
	hooksWatched   = 20_000
	manyGoroutines = 15_000 // a loop that starts so many in one step would soon use up the memory
)

// A loopSearch lasts for at most one step.
type loopSearch struct {
	isOn        bool // whether to watch a busy goroutine, instead of letting it pause
	started     int  // the number of goroutines that the solution has started
	hooks       int  // the number of hooks that were watched
	depth, line int  // the place of the outermost of these hooks
	stack       []byte
}

var search loopSearch

// Go comes before each go statement.
func Go() {
	if search.started++; search.started == manyGoroutines {
		search.isOn, work = true, pause
	}
}

// watch is called by nap, for each hook. It does not return from the last one.
func (s *loopSearch) watch() {
	const depthOfLoop = 4
	var callers [100]uintptr
	depth := runtime.Callers(0, callers[:])
	_, _, line, _ := runtime.Caller(depthOfLoop)
	if s.hooks == 0 || depth < s.depth || depth == s.depth && line < s.line {
		s.depth, s.line, s.stack = depth, line, debug.Stack()
	}
	if s.hooks++; s.hooks == hooksWatched {
		endWith(loops, 0, s.stack)
	}
}
