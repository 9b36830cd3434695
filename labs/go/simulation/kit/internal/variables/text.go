package variables

import (
	"fmt"
	"hash/fnv"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// scalarText returns the text of a value without parts. stars and isDynamic are as in write.
func (w *walker) scalarText(v reflect.Value, stars string, isDynamic bool) string {
	text, name := literal(v), w.typeOf(v.Type()).name
	switch {
	case isBytes(v):
		text = name + "(" + text + ")"
	case v.Kind() == reflect.Chan && !v.IsNil():
		text = "<" + name + ", len " + strconv.Itoa(v.Len()) + ", cap " + strconv.Itoa(v.Cap()) + ">"
	case isDynamic && isNil(v):
		text = "(" + name + ")(nil)"
	case isDynamic && name != "int" && name != "string" && name != "bool":
		text = name + "(" + text + ")"
	}
	return strings.Repeat("&", len(stars)) + text
}

func isBytes(v reflect.Value) bool {
	return v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8
}

func isNil(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Pointer, reflect.Map, reflect.Chan, reflect.Func, reflect.Interface, reflect.UnsafePointer:
		return v.IsNil()
	}
	return false
}

// literal returns a value as Go's source has it. For a pointer or a channel, that is its address.
func literal(v reflect.Value) string {
	switch {
	case v.Kind() == reflect.Int64 && v.Type() == reflect.TypeOf(time.Second):
		return time.Duration(v.Int()).String()
	case v.CanInt():
		return strconv.FormatInt(v.Int(), 10)
	case v.CanUint():
		return strconv.FormatUint(v.Uint(), 10)
	case v.CanFloat():
		return strconv.FormatFloat(v.Float(), 'g', -1, v.Type().Bits())
	case v.CanComplex():
		return strconv.FormatComplex(v.Complex(), 'g', -1, v.Type().Bits())
	case v.Kind() == reflect.Bool:
		return strconv.FormatBool(v.Bool())
	case v.Kind() == reflect.String:
		return quoted(v.String())
	case isBytes(v):
		return quoted(string(v.Bytes()))
	case isNil(v):
		return "nil"
	}
	return "0x" + strconv.FormatUint(uint64(v.Pointer()), 16)
}

// quoted returns a string in quotes. Of a long one, it keeps both ends. A checksum shows if the middle changes.
func quoted(text string) string {
	if len(text) <= maxStringLength {
		return strconv.Quote(text)
	}
	sum := fnv.New32a()
	sum.Write([]byte(text))
	const half = maxStringLength / 2
	head, tail := text[:runeStart(text, half)], text[runeStart(text, len(text)-half):]
	return fmt.Sprintf("%q (%d bytes, checksum %08x)", head+"…"+tail, len(text), sum.Sum32())
}

// runeStart returns the start of the character that has the byte at this index.
func runeStart(text string, index int) int {
	for back := 0; back < utf8.UTFMax; back++ {
		if utf8.RuneStart(text[index-back]) {
			return index - back
		}
	}
	return index
}

// keyText returns the text of a map's key. A pointer is its address, which stays the same if the object changes.
func (w *walker) keyText(key reflect.Value, isDynamic bool) string {
	info := w.typeOf(key.Type())
	var parts []string
	switch key.Kind() {
	case reflect.Interface:
		if key.IsNil() {
			return "nil"
		}
		return w.keyText(key.Elem(), true)
	case reflect.Pointer, reflect.Chan:
		return "(" + info.name + ")(" + literal(key) + ")"
	case reflect.Struct:
		for i := 0; i < key.NumField(); i++ {
			parts = append(parts, w.keyText(key.Field(i), false))
		}
	case reflect.Array:
		for i := 0; i < key.Len(); i++ {
			parts = append(parts, w.keyText(key.Index(i), false))
		}
	default:
		return w.scalarText(key, "", isDynamic)
	}
	return info.name + "{" + strings.Join(parts, ", ") + "}"
}

// compare orders two keys of a map. The result is negative if a comes first, and 0 if they are equal.
func compare(a, b reflect.Value) (order int) {
	switch kind := a.Kind(); {
	case a.CanInt():
		return compareOrdered(a.Int(), b.Int())
	case a.CanUint():
		return compareOrdered(a.Uint(), b.Uint())
	case a.CanFloat():
		return compareOrdered(a.Float(), b.Float())
	case kind == reflect.String:
		return compareOrdered(a.String(), b.String())
	case kind == reflect.Struct:
		for i := 0; i < a.NumField() && order == 0; i++ {
			order = compare(a.Field(i), b.Field(i))
		}
	case kind == reflect.Array:
		for i := 0; i < a.Len() && order == 0; i++ {
			order = compare(a.Index(i), b.Index(i))
		}
	case kind != reflect.Interface:
		return compareOrdered(literal(a), literal(b))
	case !a.IsNil() && !b.IsNil() && a.Elem().Type() == b.Elem().Type():
		return compare(a.Elem(), b.Elem())
	default:
		return compareOrdered(dynamicType(a), dynamicType(b))
	}
	return order
}

func dynamicType(v reflect.Value) string {
	if v.IsNil() {
		return ""
	}
	return v.Elem().Type().String()
}

func compareOrdered[T int64 | uint64 | float64 | string](a, b T) int {
	if a < b {
		return -1
	} else if a > b {
		return 1
	}
	return 0
}
