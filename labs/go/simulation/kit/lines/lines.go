// Package lines notes which lines of the solution run.
//
// For `lab show`, the notes are in a file that the harness has mapped, too (labs/simulation/go_lines.py). So it needs no
// question to read them, and they outlast a panic.
//
// This package allocates nothing, because that would move the garbage collections.
package lines

import (
	"os"
	"runtime"
	"strconv"
	"unsafe"
)

// The lines of all files are numbered in a row.
const maxLines = 1 << 18

// The harness resets a table when it has read it.
type table struct {
	count  uint32
	order  [maxLines]uint32 // the lines that have run, in the order of their first time
	hasRun [maxLines]bool
}

// shared is a *table that is hidden from the garbage collector, for the same reason as node.watched.
var shared uintptr

func init() {
	// The simulation has no network folder. In its place, the command line has the descriptor of the file, or -1.
	descriptor, _ := strconv.Atoi(os.Args[3])
	shared = runtime.LabShare(int32(descriptor), unsafe.Sizeof(table{}))
}

// Run comes before each statement. The compiler inlines it, and it calls nothing, so it needs no room on the stack.
func Run(line uint32) {
	if t := *(**table)(unsafe.Pointer(&shared)); !t.hasRun[line] {
		t.hasRun[line] = true
		t.order[t.count%maxLines] = line
		t.count++
	}
}
