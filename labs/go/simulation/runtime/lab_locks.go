// This file remembers where each mutex was taken, for the report of a hang. Go itself keeps no such record.
//
// It must not change a run. So it allocates nothing, draws no random numbers, and never makes a stack grow.

package runtime

import (
	"internal/goarch"
	"unsafe"
)

// A labHold is a Lock or RLock that has not been released.
type labHold struct {
	mutex     uintptr
	isReader  bool
	goroutine uint64
	depth     int         // the number of callers
	callers   [10]uintptr // the innermost first
}

var (
	labHolds     [256]labHold // the oldest first. A server seldom holds more than a few, so any further ones are ignored.
	labHoldCount int
	labInlined   [32]uintptr
	// A direct call would put this function into a cycle of calls, in which Go 1.21 cannot compile it.
	labExpandInlined func([]uintptr) []uintptr
)

func init() { labExpandInlined = runtime_expandFinalInlineFrame }

// LabAwait notes the mutex for which the running goroutine may now wait, or 0. It returns the previous one.
//
//go:nosplit
func LabAwait(mutex uintptr) (previous uintptr) {
	gp := getg()
	previous, gp.labAwaited = gp.labAwaited, mutex
	return previous
}

// LabTake notes that the running goroutine has taken a mutex.
//
//go:nosplit
func LabTake(mutex uintptr, isReader bool) {
	gp := getg()
	systemstack(func() { // this saves the frame pointer in gp.sched
		if labHoldCount == len(labHolds) {
			return
		}
		hold := &labHolds[labHoldCount]
		labHoldCount++
		// A loop that polls comes here millions of times. Assigning a whole labHold would take longer than all the rest.
		hold.mutex, hold.isReader, hold.goroutine = mutex, isReader, uint64(gp.goid)
		// Following the frame pointers is far quicker than Callers. A processor without them gets no callers.
		frame, depth := gp.sched.bp, 0
		for ; depth < len(hold.callers) && gp.stack.lo <= frame && frame+2*goarch.PtrSize <= gp.stack.hi; depth++ {
			saved := (*[2]uintptr)(unsafe.Pointer(frame))
			frame, hold.callers[depth] = saved[0], saved[1]
		}
		hold.depth = depth
	})
}

// LabRelease forgets the running goroutine's latest hold of a mutex. If it has none, it releases that of another one.
//
//go:nosplit
func LabRelease(mutex uintptr, isReader bool) {
	gp := getg()
	found := -1
	for i := labHoldCount - 1; i >= 0; i-- {
		hold := &labHolds[i]
		if hold.mutex != mutex || hold.isReader != isReader {
			continue
		}
		if hold.goroutine == uint64(gp.goid) {
			found = i
			break
		}
		if found < 0 {
			found = i
		}
	}
	if found >= 0 {
		labHoldCount--
		if found < labHoldCount {
			copy(labHolds[found:], labHolds[found+1:labHoldCount+1])
		}
	}
}

// labHolder returns the oldest reader of a mutex, or else its writer. A writer beside readers only waits for them.
func labHolder(mutex uintptr) (writer *labHold) {
	for i := 0; i < labHoldCount; i++ {
		if hold := &labHolds[i]; hold.mutex == mutex {
			if hold.isReader {
				return hold
			}
			writer = hold
		}
	}
	return writer
}

// labPrintHolder continues the stack of a goroutine that waits for a mutex. labs/go/goroutine_stacks.py reads it.
//
// A signal handler may call this, and must not allocate. So labInlined is large enough that it never has to grow.
func labPrintHolder(gp *g) {
	hold := labHolder(gp.labAwaited)
	if hold == nil {
		return
	}
	print("mutex taken by\n")
	for _, caller := range hold.callers[:hold.depth] {
		labInlined[0] = caller
		for _, pc := range labExpandInlined(labInlined[:1]) {
			if f := findfunc(pc - 1); f.valid() {
				printAncestorTracebackFuncInfo(f, pc-1)
			}
		}
	}
}
