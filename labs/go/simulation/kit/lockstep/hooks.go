package lockstep

// Nothing interrupts a goroutine in the simulation, and computing takes no time. So races would never happen, and a
// loop that polls would stop the clock. kit/prepare inserts the calls of this file into the solution to prevent both.

import (
	"fmt"
	"hash/fnv"
	"os"
	"path"
	"runtime"
	"runtime/debug"
	"strings"
	"time"

	"labs/kit/internal/wire"
)

// A goroutine pauses when these costs add up to `pause` in one step. Ordinary code never comes near that.
const (
	pause             = 2 * time.Millisecond
	costOfCountedTurn = 5 * time.Nanosecond // such a loop usually computes, and ends by itself
	costOfTurn        = 100 * time.Nanosecond
	costOfLock        = time.Microsecond
	costOfFailedDial  = 50 * time.Microsecond
)

// Output only counts if a step has very much of it, so that a student can add some without changing the run.
const (
	manyPrints  = 200
	costOfPrint = 100 * time.Microsecond
)

var (
	work      time.Duration // the costs since the step began, or since the last pause
	hasLocked bool          // whether the solution has called Lock in this step
	pausing   int           // how many goroutines are in nap
	sites     = map[string]*site{}
)

// CountedTurn begins each turn of a loop with a range or with a post statement.
func CountedTurn() { spend(costOfCountedTurn) }

// Turn begins each turn of any other loop, and comes before each goto.
func Turn() { spend(costOfTurn) }

func spend(cost time.Duration) {
	if work += cost; work >= pause || runtime.LabPrints >= manyPrints {
		nap()
	}
}

func nap() {
	if search.isOn {
		search.watch()
		return
	}
	length := pause + time.Duration(runtime.LabPrints)*costOfPrint
	work, runtime.LabPrints = 0, 0
	countPausing(1)
	time.Sleep(length)
	countPausing(-1)
}

func countPausing(change int) {
	mu.Lock()
	defer mu.Unlock()
	pausing += change
}

// A site is a place where the solution calls Lock. It has random numbers of its own, so that its late calls stay the
// same ones when `lab shrink` changes the rest of the run.
type site struct {
	uses, random uint64
}

// mayBeLate counts a call. At first, one call in four may be late, and then fewer and fewer. So code that seldom runs
// is tried well, and a site that is used a million times loses only about a quarter of a second.
func (s *site) mayBeLate() bool {
	s.uses++
	s.random = s.random*6364136223846793005 + 1442695040888963407 // Knuth's generator from MMIX
	return s.random>>32%(4+s.uses/8) == 0
}

// Lock comes before each Lock and RLock. The name of the site has no line number, so it survives most edits.
//
// The first Lock of a step is never late. That would be much the same as a late message, which the network has anyway.
func Lock(name string) { lock(name, false) }

// LockForCaller is Lock in a function without an Unlock. That is usually a helper, so each of its callers is a site.
func LockForCaller(name string) { lock(name, true) }

func lock(name string, isForCaller bool) {
	spend(costOfLock)
	if hasLocked && search.hooks == 0 {
		if delay := lateness(name, isForCaller); delay > 0 {
			beLate(delay)
		}
	}
	hasLocked = true
}

// lateness lets the harness choose, because it records all choices of a run.
func lateness(name string, isForCaller bool) time.Duration {
	const depthOfLock = 3
	calledFrom := ""
	if isForCaller {
		if pc, file, line, found := runtime.Caller(depthOfLock + 1); found && isOwn(file) {
			name += " for " + path.Base(runtime.FuncForPC(pc).Name())
			calledFrom = fmt.Sprintf(", called from %s:%d", file, line)
		}
	}
	mu.Lock()
	defer mu.Unlock()
	known := sites[name]
	if known == nil {
		hash := fnv.New64a()
		fmt.Fprint(hash, name, os.Getenv("LAB_SEED"))
		known = &site{random: hash.Sum64()}
		sites[name] = known
	}
	if !known.mayBeLate() {
		return 0
	}
	_, file, line, _ := runtime.Caller(depthOfLock)
	question, _ := wire.Encode(name, fmt.Sprintf("%s:%d%s", file, line, calledFrom))
	add(locks, 0, question)
	flush()
	_, nanoseconds := readHeader()
	return time.Duration(nanoseconds)
}

// isOwn reports whether a file belongs to the solution. Only those of Go itself have absolute paths.
func isOwn(file string) bool { return !path.IsAbs(file) && !strings.HasPrefix(file, "kit/") }

// beLate is a function of its own so that it appears in stacks.
func beLate(delay time.Duration) { time.Sleep(delay) }

func init() {
	debug.SetMaxStack(128 << 20) // an endless recursion would need seconds to fill the usual gigabyte
}

// before is called by the standard library. See runtime.LabBefore.
func before(what, name string, status int) {
	if name == os.DevNull {
		return
	}
	if what == "exit" {
		endWith(exits, int64(status), debug.Stack())
	}
	endWith(refuses, 0, append([]byte(fmt.Sprintf("%s\x00%s\x00", what, name)), debug.Stack()...))
}

// endWith sends the last frame of this process, and never returns.
func endWith(kind byte, number int64, body []byte) {
	mu.Lock()
	add(kind, number, body)
	flush()
	for {
		readHeader() // the harness ends this process
	}
}
