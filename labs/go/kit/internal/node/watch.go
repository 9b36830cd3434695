package node

import (
	"reflect"
	"sort"
	"unsafe"
)

// watched is an interface value that is hidden from the garbage collector. The size of all package variables with
// pointers decides when it runs, so one more of them would change runs of the simulation.
var watched [2]uintptr

// Watch names the object whose fields the debugger and the report show as the variables of this process. Objects that
// are registered as services are shown anyway.
//
// The object must be a pointer that a handler uses, because Watch does not keep it alive.
//
//go:noinline
func Watch(object any) {
	if object != nil && reflect.TypeOf(object).Kind() == reflect.Pointer {
		watched = *(*[2]uintptr)(unsafe.Pointer(&object))
	}
}

// Roots returns the watched object and the registered ones. A Paxos peer is last, because it is a part of a service.
func Roots() (roots []any) {
	if object := *(*any)(unsafe.Pointer(&watched)); object != nil {
		roots = append(roots, object)
	}
	var names []string
	receivers.Range(func(name, _ any) bool {
		names = append(names, name.(string))
		return true
	})
	sort.Slice(names, func(i, j int) bool { return names[j] == "Paxos" || names[i] != "Paxos" && names[i] < names[j] })
	for _, name := range names {
		roots = append(roots, Receiver(name))
	}
	return roots
}
