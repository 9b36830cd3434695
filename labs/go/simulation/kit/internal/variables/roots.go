// Package variables describes the state of a server as a Value of labs/traces/variables.py, in MessagePack.
//
// It never calls a method of the solution. It does allocate, so it must run in a copy of the process.
//
// It has no package variables and no init function. Those would move the moments of garbage collections in every run.
package variables

import (
	"reflect"
	"time"
)

// A root is found inside another one if at most this many fields lead to it.
const maxRootDepth = 4

// Encode returns a record with the fields of a server. roots are the objects that it is known to have, and may contain
// each other. If several are independent, each of them is a field. Times are relative to start.
func Encode(roots []any, start time.Time) []byte {
	w := newWalker(start)
	var all []reflect.Value
	for _, root := range roots {
		if v := unwrapped(reflect.ValueOf(root)); v.IsValid() {
			all = append(all, v)
			w.isRoot[identityOf(v)] = true
		}
	}
	outer := outermost(all)
	if len(outer) == 1 && isRecord(outer[0]) {
		w.isAbove[identityOf(outer[0])] = true
		server := reflect.Indirect(outer[0])
		w.record(w.typeOf(server.Type()).name, server)
		return w.out
	}
	w.begin("", "record", len(outer))
	uses := map[string]int{}
	for _, root := range outer {
		w.text(numbered(w.typeOf(baseOf(root.Type())).name, uses))
		w.value(root)
	}
	w.end(0)
	return w.out
}

// unwrapped returns the solution's object if a role has embedded it in a struct of its own.
func unwrapped(root reflect.Value) reflect.Value {
	if isRecord(root) {
		if v := reflect.Indirect(root); v.Type().PkgPath() == "main" && v.NumField() == 1 && v.Type().Field(0).Anonymous {
			return v.Field(0)
		}
	}
	return root
}

func isRecord(v reflect.Value) bool { return reflect.Indirect(v).Kind() == reflect.Struct }

// outermost leaves out each root that is inside another one. Of two that point to each other, the first one stays.
func outermost(roots []reflect.Value) (outer []reflect.Value) {
	for i, root := range roots {
		isInner := false
		for j, other := range roots {
			if i != j && leadsTo(other, root, maxRootDepth) && (j < i || !leadsTo(root, other, maxRootDepth)) {
				isInner = true
			}
		}
		if !isInner {
			outer = append(outer, root)
		}
	}
	return outer
}

// leadsTo reports whether v is the object that root points to, or reaches it through at most depth fields.
func leadsTo(v, root reflect.Value, depth int) bool {
	if v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	v = reflect.Indirect(v)
	if v.CanAddr() && identityOf(root) == (identity{v.UnsafeAddr(), v.Type()}) {
		return true
	}
	if v.Kind() != reflect.Struct || depth == 0 || isForeign(v.Type()) {
		return false
	}
	for i := 0; i < v.NumField(); i++ {
		if leadsTo(v.Field(i), root, depth-1) {
			return true
		}
	}
	return false
}

// An identity tells objects apart. The address is not enough, because a struct has that of its first field.
type identity struct {
	address uintptr
	t       reflect.Type
}

// identityOf returns the identity of a map, or of the object that v points to. Other values have none.
func identityOf(v reflect.Value) identity {
	switch v.Kind() {
	case reflect.Pointer:
		return identity{v.Pointer(), v.Type().Elem()}
	case reflect.Map:
		return identity{v.Pointer(), v.Type()}
	}
	return identity{}
}
