package variables

import (
	"reflect"
	"strconv"
	"strings"
)

// A typeInfo has the facts about a type that would be slow to find for each value.
type typeInfo struct {
	name      string // without packages, as in "map[int]*Instance"
	library   string // the full name, if the type is one of Go's library with a form of its own, as in "sync.Mutex"
	isForeign bool
	fields    []field // those that are shown
}

type field struct {
	name  string
	index int
}

func (w *walker) typeOf(t reflect.Type) *typeInfo {
	if info := w.types[t]; info != nil {
		return info
	}
	info := &typeInfo{name: shortName(t), library: libraryName(t), isForeign: isForeign(t)}
	if t.Kind() == reflect.Struct {
		for i := 0; i < t.NumField(); i++ {
			if each := t.Field(i); each.Name != "_" && !isForeign(each.Type) {
				info.fields = append(info.fields, field{each.Name, i})
			}
		}
	}
	w.types[t] = info
	return info
}

// baseOf returns T for T, *T and **T.
func baseOf(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer && t.Name() == "" {
		t = t.Elem()
	}
	return t
}

// isForeign reports whether a type holds no data of the solution: a function, or an object such as a listener.
func isForeign(t reflect.Type) bool {
	t = baseOf(t)
	if t.Kind() != reflect.Struct && t.Kind() != reflect.Interface {
		return t.Kind() == reflect.Func
	}
	switch from := t.PkgPath(); from {
	case "", "main", "bytes", "container/list", "container/ring", "errors", "math/big":
		return false
	default:
		isOwn := strings.HasPrefix(from, "labs/") && !strings.HasPrefix(from, "labs/kit/")
		isVendored := strings.Contains(from, ".")
		return !isOwn && !isVendored && libraryName(t) == ""
	}
}

// shortName returns the name of a type without the names of packages.
func shortName(t reflect.Type) string {
	var name []byte
	word := 0 // where the current word begins in name
	for _, c := range []byte(strings.ReplaceAll(t.String(), "interface {}", "any")) {
		if c == '.' {
			name = name[:word]
			continue
		}
		name = append(name, c)
		if strings.IndexByte("[]*(){},; ", c) >= 0 {
			word = len(name)
		}
	}
	return string(name)
}

// numbered returns a name, with a number if it has been used before.
func numbered(name string, uses map[string]int) string {
	if uses[name]++; uses[name] > 1 {
		return name + strconv.Itoa(uses[name])
	}
	return name
}
