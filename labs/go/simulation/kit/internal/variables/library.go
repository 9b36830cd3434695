package variables

// Some types of Go's library have a form of their own, because their fields would mean nothing to a student.

import (
	"reflect"
	"strconv"
	"strings"
	"sync"
	"time"
	"unsafe"
)

// libraryName returns the name by which libraryValue knows a type, or "".
func libraryName(t reflect.Type) string {
	name, _, _ := strings.Cut(t.PkgPath()+"."+t.Name(), "[")
	switch name {
	case "sync.Mutex", "sync.RWMutex", "sync.Map", "time.Time", "container/list.List", "container/list.Element":
		return name
	}
	if t.PkgPath() == "sync/atomic" && t.Kind() == reflect.Struct {
		return name
	}
	return ""
}

// libraryValue appends a value whose type has this libraryName.
func (w *walker) libraryValue(library, name string, v reflect.Value) {
	switch library {
	case "sync.Mutex", "sync.RWMutex":
		w.scalar(lockText(v))
	case "sync.Map":
		w.syncMap(name, v)
	case "time.Time":
		w.scalar(w.timeText(v))
	case "container/list.List":
		w.linkedList(name, v)
	case "container/list.Element":
		w.begin(name, "record", 1)
		w.text("Value")
		w.value(v.FieldByName("Value"))
		w.end(0)
	case "sync/atomic.Bool":
		w.scalar(strconv.FormatBool(!v.FieldByName("v").IsZero()))
	case "sync/atomic.Pointer":
		w.atomicPointer(name, v)
	default:
		w.value(v.FieldByName("v"))
	}
}

func lockText(mutex reflect.Value) string {
	// The lowest bit of a Mutex's first number means locked. An RWMutex begins with the Mutex of its writer.
	if state, _ := firstInt32(mutex); state&1 != 0 {
		return "locked"
	}
	if readers, _ := firstInt32(mutex.FieldByName("readerCount")); readers > 0 {
		return "locked for reading"
	}
	return "unlocked"
}

// firstInt32 searches nested structs, because each version of Go wraps the numbers of a mutex in another way.
func firstInt32(v reflect.Value) (number int64, found bool) {
	if v.Kind() == reflect.Int32 {
		return v.Int(), true
	}
	for i := 0; v.Kind() == reflect.Struct && i < v.NumField() && !found; i++ {
		number, found = firstInt32(v.Field(i))
	}
	return number, found
}

func (w *walker) timeText(v reflect.Value) string {
	// reflect does not hand out the value of an unexported field, so build the same time again.
	var moment time.Time
	words := (*[2]uint64)(unsafe.Pointer(&moment))
	words[0], words[1] = v.FieldByName("wall").Uint(), uint64(v.FieldByName("ext").Int())
	if moment.IsZero() {
		return "Time{}"
	}
	seconds := float64(moment.Unix()-w.start.Unix()) + float64(moment.Nanosecond()-w.start.Nanosecond())/1e9
	return "Time(" + strconv.FormatFloat(seconds, 'f', 4, 64) + " s)"
}

func (w *walker) syncMap(name string, v reflect.Value) {
	if !v.CanAddr() {
		w.scalar("<" + name + ">")
		return
	}
	var entries []entry
	(*sync.Map)(v.Addr().UnsafePointer()).Range(func(key, value any) bool {
		entries = append(entries, entry{reflect.ValueOf(&key).Elem(), reflect.ValueOf(&value).Elem()})
		return true
	})
	w.entries(name, "map", len(entries), entries)
}

func (w *walker) linkedList(name string, v reflect.Value) {
	var values []reflect.Value
	element := v.FieldByName("root")
	for size := int(v.FieldByName("len").Int()); len(values) < size; {
		if element = element.FieldByName("next").Elem(); !element.IsValid() {
			break // the solution has copied the List, and changed the copy
		}
		values = append(values, element.FieldByName("Value"))
	}
	w.list(name, len(values), func(i int) reflect.Value { return values[i] })
}

func (w *walker) atomicPointer(name string, v reflect.Value) {
	// The first field is a [0]*T, except in the first releases of Go 1.19.
	if marker := v.Field(0).Type(); marker.Kind() == reflect.Array {
		w.value(reflect.NewAt(marker.Elem().Elem(), v.FieldByName("v").UnsafePointer()))
	} else {
		w.scalar("<" + name + ">")
	}
}
