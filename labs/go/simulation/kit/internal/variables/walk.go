package variables

import (
	"encoding/binary"
	"reflect"
	"sort"
	"strconv"
	"time"
)

// The first three limits are those of labs/traces/variables.py.
const (
	maxEntries      = 2000
	maxValues       = 50_000
	maxStringLength = 200
	maxDepth        = 40
	shallow         = 3 // up to this depth, structs are entered even after maxValues
)

// The markers of MessagePack.
const (
	arrayOf1 = 0x91
	arrayOf4 = 0x94
	uint32Of = 0xce
	shortStr = 0xa0
	longStr  = 0xdb
	longMap  = 0xdf
)

type walker struct {
	out    []byte
	start  time.Time
	values int // how many have been written
	depth  int
	types  map[reflect.Type]*typeInfo
	isRoot map[identity]bool
	// The objects that contain the current value, and the roots that have been written. Any other object appears in each
	// place that points to it. If only the first place had it, then the second one would change when the first one goes.
	isAbove map[identity]bool
}

func newWalker(start time.Time) *walker {
	return &walker{
		start:   start,
		types:   map[reflect.Type]*typeInfo{},
		isRoot:  map[identity]bool{},
		isAbove: map[identity]bool{},
	}
}

func (w *walker) value(v reflect.Value) { w.write(v, "", false) }

// write appends a value that was reached through the pointers in stars, such as "*". isDynamic means that it is in an
// interface, so the declaration does not tell its type.
func (w *walker) write(v reflect.Value, stars string, isDynamic bool) {
	if !v.IsValid() {
		w.scalar("nil")
		return
	}
	info := w.typeOf(v.Type())
	name := stars + info.name
	switch kind := v.Kind(); {
	case info.library != "":
		w.libraryValue(info.library, name, v)
	case kind == reflect.Interface:
		w.write(v.Elem(), stars, true)
	case info.isForeign && !isNil(v):
		w.scalar("<" + name + ">")
	case (kind == reflect.Pointer || kind == reflect.Map) && !v.IsNil():
		w.reference(v, stars, isDynamic)
	case kind == reflect.Struct:
		w.record(name, v)
	case (kind == reflect.Slice || kind == reflect.Array) && !isBytes(v):
		w.list(name, v.Len(), v.Index)
	default:
		w.scalar(w.scalarText(v, stars, isDynamic))
	}
}

// reference follows a pointer or enters a map, unless that leads back to an object above.
func (w *walker) reference(v reflect.Value, stars string, isDynamic bool) {
	id := identityOf(v)
	if w.isAbove[id] {
		w.scalar("<the " + w.typeOf(id.t).name + " above>")
		return
	}
	w.isAbove[id] = true
	if v.Kind() == reflect.Pointer {
		w.write(v.Elem(), stars+"*", isDynamic)
	} else {
		w.goMap(stars+w.typeOf(v.Type()).name, v)
	}
	if !w.isRoot[id] {
		delete(w.isAbove, id)
	}
}

func (w *walker) record(name string, v reflect.Value) {
	fields := w.typeOf(v.Type()).fields
	if w.depth > shallow && w.isExhausted() {
		w.begin(name, "record", 0)
		w.end(len(fields))
		return
	}
	w.begin(name, "record", len(fields))
	for _, field := range fields {
		w.text(field.name)
		w.value(v.Field(field.index))
	}
	w.end(0)
}

func (w *walker) list(name string, size int, at func(int) reflect.Value) {
	kept := w.kept(size)
	w.begin(name, "list", kept)
	for i := size - kept; i < size; i++ {
		w.text(strconv.Itoa(i))
		w.value(at(i))
	}
	w.end(size)
}

type entry struct{ key, value reflect.Value }

func (w *walker) goMap(name string, v reflect.Value) {
	kind := "map"
	if t := v.Type().Elem(); t.Kind() == reflect.Struct && t.NumField() == 0 {
		kind = "set"
	}
	var entries []entry
	if !w.isExhausted() {
		entries = make([]entry, 0, v.Len())
		for each := v.MapRange(); each.Next(); {
			entries = append(entries, entry{each.Key(), each.Value()})
		}
	}
	w.entries(name, kind, v.Len(), entries)
}

// entries appends a map or a set, in the order of its keys.
func (w *walker) entries(name, kind string, size int, entries []entry) {
	sort.Slice(entries, func(i, j int) bool { return compare(entries[i].key, entries[j].key) < 0 })
	entries = entries[len(entries)-w.kept(len(entries)):]
	w.begin(name, kind, len(entries))
	for _, each := range entries {
		key := w.keyText(each.key, false)
		w.text(key)
		if kind == "set" {
			w.scalar(key)
		} else {
			w.value(each.value)
		}
	}
	w.end(size)
}

func (w *walker) isExhausted() bool { return w.values >= maxValues || w.depth >= maxDepth }

// kept returns how many entries of a collection to write. They are its last ones.
func (w *walker) kept(size int) int {
	if w.isExhausted() {
		return 0
	} else if size > maxEntries {
		return maxEntries
	}
	return size
}

func (w *walker) scalar(text string) {
	w.values++
	w.out = append(w.out, arrayOf1)
	w.text(text)
}

// begin starts a value with parts. A key and a value for each part must follow, and then a call of end.
func (w *walker) begin(name, kind string, parts int) {
	w.values++
	w.depth++
	w.out = append(w.out, arrayOf4)
	w.text(name)
	w.text(kind)
	w.number(longMap, parts)
}

func (w *walker) end(size int) {
	w.depth--
	w.number(uint32Of, size)
}

func (w *walker) text(text string) {
	if len(text) < 32 {
		w.out = append(w.out, shortStr|byte(len(text)))
	} else {
		w.number(longStr, len(text))
	}
	w.out = append(w.out, text...)
}

func (w *walker) number(marker byte, number int) {
	w.out = binary.BigEndian.AppendUint32(append(w.out, marker), uint32(number))
}
