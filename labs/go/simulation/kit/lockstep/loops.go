package lockstep

// An endless loop usually contains other loops, and other goroutines may run between its turns. To name the right loop,
// this file watches the hooks for a while. It takes the goroutine that stays active for all of that time, and
// reports the outermost hook that this goroutine has repeated.

import (
	"runtime"
	"runtime/debug"
)

const (
	hooksWatched   = 20_000
	maxHooks       = 20 * hooksWatched // the search ends here, even if no goroutine stands out
	manyTurns      = 100
	manyBlocked    = 15_000
	manyGoroutines = 150_000 // these need about 400 MB, so a loop that starts more would soon use up the memory
)

type hookPlace struct{ depth, line int }

func (p hookPlace) isOutside(other hookPlace) bool {
	return p.depth < other.depth || p.depth == other.depth && p.line < other.line
}

// An activity is what the search has seen of one goroutine.
type activity struct {
	first, span int // the number of its first hook, and the distance from there to its latest
	hooks       int
	seen        map[hookPlace]bool
	outermost   hookPlace // of the hooks that it has repeated
	stack       []byte    // at that hook, or nil if it has repeated none
}

// A loopSearch lasts for at most one step.
type loopSearch struct {
	isOn       bool // whether to watch a busy goroutine, instead of letting it pause
	hooks      int  // the number of hooks that were watched
	goroutines map[uint64]*activity
	longest    *activity
}

var (
	search         loopSearch
	idleGoroutines int    // the number of live goroutines when the process was last idle
	newlyBlocked   int    // how many more there were at the end of the last step
	starter        uint64 // the goroutine that has executed the latest go statement
	startedInRow   int
)

// Go comes before each go statement.
func Go() {
	if id := runtime.LabGoroutine(); id != starter {
		starter, startedInRow = id, 0
	}
	if startedInRow++; startedInRow < manyTurns {
		return // this may be a correct goroutine that an endless loop has started
	}
	if runtime.NumGoroutine()-idleGoroutines >= manyGoroutines {
		search.isOn, work = true, pause
	} else if newlyBlocked >= manyBlocked && !search.isOn {
		// In each pause, thousands of new goroutines might send requests, which takes minutes to simulate. So let the
		// loop run until it ends, or reaches the limit.
		work = 0
	}
}

// watch is called by nap, for each hook. It does not return from the last one.
func (s *loopSearch) watch() {
	const depthOfLoop = 4
	var callers [100]uintptr
	_, _, line, _ := runtime.Caller(depthOfLoop)
	place := hookPlace{runtime.Callers(0, callers[:]), line}
	mu.Lock()
	stack := s.note(place)
	mu.Unlock()
	if stack != nil {
		endWith(loops, 0, stack)
	}
}

// note records a hook of the running goroutine. It returns the stack of the loop, or nil if the search goes on.
func (s *loopSearch) note(place hookPlace) []byte {
	own := s.activityOf(runtime.LabGoroutine())
	if own.seen[place] && (own.stack == nil || place.isOutside(own.outermost)) {
		own.outermost, own.stack = place, debug.Stack()
	}
	own.seen[place], own.span = true, s.hooks-own.first
	if own.stack != nil && (s.longest == nil || own.span > s.longest.span) {
		s.longest = own
	}
	if own.hooks++; own.hooks >= manyTurns && own.span >= hooksWatched && own.stack != nil {
		return own.stack
	}
	if s.hooks++; s.hooks < maxHooks {
		return nil
	}
	if s.longest == nil { // there is no loop, but each goroutine starts the next one
		return debug.Stack()
	}
	return s.longest.stack
}

func (s *loopSearch) activityOf(goroutine uint64) *activity {
	if s.goroutines == nil {
		s.goroutines = map[uint64]*activity{}
	}
	if s.goroutines[goroutine] == nil {
		s.goroutines[goroutine] = &activity{first: s.hooks, seen: map[hookPlace]bool{}}
	}
	return s.goroutines[goroutine]
}
