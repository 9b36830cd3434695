// This file joins Go's own package sync in a build for the simulation. stdlib_overlay.py renames the original methods.
// The new ones tell the runtime who holds each mutex and who waits for it (runtime/lab_locks.go).
//
// A writer of an RWMutex holds the Mutex rw.w. So the address of that field also stands for the whole RWMutex.

package sync

import (
	"runtime"
	"unsafe"
)

//go:nosplit
func (m *Mutex) labID() uintptr { return uintptr(unsafe.Pointer(m)) }

//go:nosplit
func (m *Mutex) Lock() {
	outer := runtime.LabAwait(m.labID())
	m.labLock()
	runtime.LabAwait(outer) // the writer of an RWMutex goes on to wait for the readers
	runtime.LabTake(m.labID(), false)
}

//go:nosplit
func (m *Mutex) TryLock() bool {
	if !m.labTryLock() {
		return false
	}
	runtime.LabTake(m.labID(), false)
	return true
}

//go:nosplit
func (m *Mutex) Unlock() {
	runtime.LabRelease(m.labID(), false)
	m.labUnlock()
}

//go:nosplit
func (rw *RWMutex) Lock() {
	runtime.LabAwait(rw.w.labID())
	rw.labLock()
	runtime.LabAwait(0)
}

//go:nosplit
func (rw *RWMutex) RLock() {
	runtime.LabAwait(rw.w.labID())
	rw.labRLock()
	runtime.LabAwait(0)
	runtime.LabTake(rw.w.labID(), true)
}

//go:nosplit
func (rw *RWMutex) TryRLock() bool {
	if !rw.labTryRLock() {
		return false
	}
	runtime.LabTake(rw.w.labID(), true)
	return true
}

//go:nosplit
func (rw *RWMutex) RUnlock() {
	runtime.LabRelease(rw.w.labID(), true)
	rw.labRUnlock()
}

// A LabMutex is a Mutex whose holder is not recorded. It is for the kit, which locks in each of the solution's Locks.
type LabMutex struct{ mutex Mutex }

//go:nosplit
func (m *LabMutex) Lock() { m.mutex.labLock() }

//go:nosplit
func (m *LabMutex) Unlock() { m.mutex.labUnlock() }
