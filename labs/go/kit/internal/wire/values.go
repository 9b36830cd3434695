package wire

// A struct is sent as a map from the names of its fields to their values, so that a trace can show it. What arrives is
// the same as with encoding/gob, because solutions of the original course rely on that:
//
//   - Unexported fields, channels and functions are not sent. The receiver matches fields by name.
//   - A field with a zero value leaves the receiver's field as it is. A map is added to the receiver's map.
//   - A slice is stored over the elements of the receiver's slice, if that has enough capacity.
//   - A pointer is sent as the value that it points to.
//   - A value in an interface needs a registered type. It is sent as {"kvpaxos.Op": value}, unless it is a string.

import (
	"encoding"
	"errors"
	"fmt"
	"math"
	"reflect"
	"sync"
	"unicode/utf8"
)

// Rules decide which values are refused. The zero Rules accept every value that can be carried.
type Rules struct {
	Strict    bool                     // refuse what gob or net/rpc refuse, such as an int for a uint
	CheckType func(reflect.Type) error // if Strict, it judges the type of each message and of each value in an interface
}

// Flatten and Fill use the zero Rules.
var Flatten, Fill = Rules{}.Flatten, Rules{}.Fill

// ErrTooDeep is the error for a value with more levels than a frame may have.
var ErrTooDeep = errors.New("cannot send a value that is nested so deeply, or that points to itself")

var (
	typeByName sync.Map // string → the reflect.Type that was registered
	nameByType sync.Map // reflect.Type, without pointers → string
)

func init() {
	for _, value := range []any{
		false, "", 0, int8(0), int16(0), int32(0), int64(0), float32(0), 0.0,
		uint(0), uint8(0), uint16(0), uint32(0), uint64(0), uintptr(0), complex64(0), 0i,
	} {
		RegisterType(value)
		RegisterType(reflect.Zero(reflect.SliceOf(reflect.TypeOf(value))).Interface())
	}
}

// RegisterType allows values of this type in interfaces.
func RegisterType(value any) {
	registered := reflect.TypeOf(value)
	base := Base(registered)
	name := base.String()
	if other, taken := typeByName.LoadOrStore(name, registered); taken && other != registered {
		name = base.PkgPath() + ":" + registered.String() // two packages may have the same name
		typeByName.Store(name, registered)
	}
	nameByType.LoadOrStore(base, name)
}

// Base returns a type without its pointers.
func Base(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// A mismatch is raised as a panic deep in a value, and becomes an error in Flatten or Fill.
type mismatch struct{ error }

func fail(format string, args ...any) {
	panic(mismatch{fmt.Errorf(format, args...)})
}

func catch(err *error) {
	switch cause := recover().(type) {
	case nil:
	case mismatch:
		*err = cause.error
	default:
		panic(cause)
	}
}

// Flatten returns the plain value of a Go value. It is a copy, so the caller may change the value afterwards.
func (r Rules) Flatten(value any) (plain any, err error) {
	defer catch(&err)
	return r.flatten(r.checked(reflect.ValueOf(value)), 0), nil
}

func (r Rules) checked(v reflect.Value) reflect.Value {
	if r.Strict && v.IsValid() {
		if err := r.CheckType(v.Type()); err != nil {
			panic(mismatch{err})
		}
	}
	return v
}

func (r Rules) flatten(v reflect.Value, depth int) any {
	if depth > maxDepth-4 { // the frame needs some levels, too
		panic(mismatch{ErrTooDeep})
	}
	if marshal, _ := ownEncoding(v); marshal != nil {
		data, err := marshal()
		if err != nil {
			fail("cannot send a %v: %v", v.Type(), err)
		}
		return append([]byte{}, data...)
	}
	switch kind := v.Kind(); {
	case kind == reflect.Invalid:
		fail("cannot send a nil pointer, except in a field of a struct")
	case kind == reflect.Bool:
		return v.Bool()
	case v.CanInt():
		return v.Int()
	case v.CanUint():
		return v.Uint()
	case v.CanFloat():
		return v.Float()
	case v.CanComplex():
		return []any{real(v.Complex()), imag(v.Complex())}
	case kind == reflect.String:
		return v.String()
	case kind == reflect.Pointer:
		return r.flatten(v.Elem(), depth)
	case kind == reflect.Interface:
		return r.flattenInterface(v.Elem(), depth)
	case kind == reflect.Struct:
		return r.flattenStruct(v, depth)
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return append([]byte{}, v.Bytes()...)
	case kind == reflect.Slice || kind == reflect.Array:
		items := make([]any, v.Len())
		for i := range items {
			items[i] = r.flatten(v.Index(i), depth+1)
		}
		return items
	case kind == reflect.Map:
		entries := make(Map, 0, v.Len())
		for each := v.MapRange(); each.Next(); {
			entries = append(entries, Entry{r.flatten(each.Key(), depth+1), r.flatten(each.Value(), depth+1)})
		}
		return entries
	}
	fail("cannot send a %v", v.Type())
	return nil
}

func (r Rules) flattenInterface(content reflect.Value, depth int) any {
	if !content.IsValid() {
		return nil
	}
	if text, isString := content.Interface().(string); isString {
		return text
	}
	base := Base(content.Type())
	name, known := nameByType.Load(base)
	if !known {
		fail("type not registered for interface: %v. Call kit.RegisterType or gob.Register for it", base)
	}
	return Map{{name, r.flatten(r.checked(content), depth+1)}}
}

func (r Rules) flattenStruct(v reflect.Value, depth int) Map {
	fields := Map{}
	for i := 0; i < v.NumField(); i++ {
		field, value := v.Type().Field(i), v.Field(i)
		switch kind := Base(field.Type).Kind(); {
		case kind == reflect.Chan || kind == reflect.Func:
		case !field.IsExported():
			warnUnsent(v.Type(), field)
		case r.isAbsent(value):
			fields = append(fields, Entry{field.Name, nil})
		default:
			fields = append(fields, Entry{field.Name, r.flatten(value, depth+1)})
		}
	}
	if len(fields) == 0 && v.NumField() > 0 {
		fail("type %v has no exported fields. Begin their names with capital letters", v.Type())
	}
	return fields
}

// isAbsent reports whether a field is sent as nil.
func (r Rules) isAbsent(v reflect.Value) bool {
	if v.Kind() == reflect.Pointer {
		return v.IsNil() || v.Elem().Kind() != reflect.Struct && r.isAbsent(v.Elem())
	}
	marshal, _ := ownEncoding(v)
	if marshal != nil && r.Strict {
		// Gob sends even a zero value if it needs the address to call the method, as for a big.Int.
		return v.IsZero() && (v.MethodByName("GobEncode").IsValid() || v.MethodByName("MarshalBinary").IsValid())
	}
	return (marshal != nil || v.Kind() == reflect.Map) && v.IsZero()
}

// ownEncoding returns the methods of a value that encodes itself, such as time.Time or big.Int. Otherwise it returns nil.
func ownEncoding(v reflect.Value) (marshal func() ([]byte, error), unmarshal func([]byte) error) {
	mayHaveMethods := v.Kind() == reflect.Struct || v.IsValid() && v.Type().PkgPath() != ""
	if !mayHaveMethods || reflect.PointerTo(v.Type()).NumMethod() == 0 {
		return nil, nil
	}
	if !v.CanAddr() {
		copied := reflect.New(v.Type()).Elem()
		copied.Set(v)
		v = copied
	}
	switch own := v.Addr().Interface().(type) {
	case interface {
		GobEncode() ([]byte, error)
		GobDecode([]byte) error
	}:
		return own.GobEncode, own.GobDecode
	case interface {
		encoding.BinaryMarshaler
		encoding.BinaryUnmarshaler
	}:
		return own.MarshalBinary, own.UnmarshalBinary
	}
	return nil, nil
}

// Fill stores a plain value in the variable that pointer points to.
func (r Rules) Fill(pointer, plain any) (err error) {
	defer catch(&err)
	v := reflect.ValueOf(pointer)
	if v.Kind() != reflect.Pointer {
		fail("gob: attempt to decode into a non-pointer")
	} else if v.IsNil() {
		fail("cannot store a message in a nil %T", pointer)
	}
	if fields, _ := plain.(Map); len(fields) > 0 && matchesNone(Base(v.Type()), fields) {
		fail("type mismatch: no fields matched, so a %v cannot hold %.100s", Base(v.Type()), fmt.Sprint(plain))
	}
	r.fill(v.Elem(), plain)
	return nil
}

// matchesNone reports whether t is a struct that has only other fields. Gob allows that only inside a message.
func matchesNone(t reflect.Type, fields Map) bool {
	if t.Kind() != reflect.Struct {
		return false
	}
	for _, entry := range fields {
		if _, found := fieldOf(t, entry); found {
			return false
		}
	}
	return t.NumField() > 0
}

func fieldOf(t reflect.Type, entry Entry) (reflect.StructField, bool) {
	name, _ := entry.Key.(string)
	field, found := t.FieldByName(name)
	return field, found && field.IsExported()
}

func (r Rules) fill(v reflect.Value, plain any) {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		r.fill(v.Elem(), plain)
	case reflect.Interface:
		r.fillInterface(v, plain)
	default:
		if !r.fillConcrete(v, plain) {
			fail("type mismatch: a %v cannot hold the %T %.100s", v.Type(), plain, fmt.Sprint(plain))
		}
	}
}

// fillConcrete reports whether the value fits.
func (r Rules) fillConcrete(v reflect.Value, plain any) bool {
	kind := v.Kind()
	switch plain := plain.(type) {
	case bool, string:
		if value := reflect.ValueOf(plain); value.Kind() == kind {
			v.Set(value.Convert(v.Type()))
			return true
		}
	case int64:
		if v.CanInt() && !v.OverflowInt(plain) {
			v.SetInt(plain)
			return true
		}
		return !r.Strict && v.CanUint() && plain >= 0 && r.fillConcrete(v, uint64(plain))
	case uint64:
		if v.CanUint() && !v.OverflowUint(plain) {
			v.SetUint(plain)
			return true
		}
		return !r.Strict && v.CanInt() && plain <= math.MaxInt64 && r.fillConcrete(v, int64(plain))
	case float64:
		if v.CanFloat() && !(r.Strict && v.OverflowFloat(plain)) {
			v.SetFloat(plain)
			return true
		}
	case []byte:
		if _, unmarshal := ownEncoding(v); unmarshal != nil {
			return unmarshal(plain) == nil
		} else if kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes(append(v.Bytes()[:0], plain...))
			return true
		}
		// A string arrives as bytes only if it is not UTF-8.
		return !(r.Strict && utf8.Valid(plain)) && r.fillConcrete(v, string(plain))
	case []any:
		return r.fillItems(v, plain)
	case Map:
		return kind == reflect.Struct && r.fillStruct(v, plain) || kind == reflect.Map && r.fillMap(v, plain)
	}
	return false
}

func (r Rules) fillItems(v reflect.Value, items []any) bool {
	switch {
	case v.CanComplex():
		var parts [2]float64
		fits := r.fillItems(reflect.ValueOf(&parts).Elem(), items)
		v.SetComplex(complex(parts[0], parts[1]))
		return fits
	case v.Kind() == reflect.Slice && v.Cap() >= len(items):
		v.SetLen(len(items))
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), len(items), len(items)))
	case v.Kind() != reflect.Array || v.Len() != len(items):
		return false
	}
	for i, item := range items {
		r.fill(v.Index(i), item)
	}
	return true
}

func (r Rules) fillMap(v reflect.Value, entries Map) bool {
	if v.IsNil() {
		v.Set(reflect.MakeMapWithSize(v.Type(), len(entries)))
	}
	for _, entry := range entries {
		v.SetMapIndex(r.filled(v.Type().Key(), entry.Key), r.filled(v.Type().Elem(), entry.Value))
	}
	return true
}

func (r Rules) fillStruct(v reflect.Value, fields Map) bool {
	for _, entry := range fields {
		field, found := fieldOf(v.Type(), entry)
		if !found || entry.Value == nil {
			continue
		}
		if isZero(entry.Value, Base(field.Type).Kind()) {
			if r.Strict {
				r.filled(field.Type, entry.Value) // the types must still match
			}
		} else if target, err := v.FieldByIndexErr(field.Index); err == nil {
			r.fill(target, entry.Value)
		}
	}
	return true
}

// isZero reports whether gob would not have sent this value of a field.
func isZero(plain any, field reflect.Kind) bool {
	switch plain := plain.(type) {
	case []any:
		isComplex := field == reflect.Complex64 || field == reflect.Complex128
		return len(plain) == 0 || isComplex && reflect.DeepEqual(plain, []any{0.0, 0.0})
	case []byte:
		return len(plain) == 0
	case Map:
		return false
	}
	return field != reflect.Interface && reflect.ValueOf(plain).IsZero()
}

func (r Rules) fillInterface(v reflect.Value, plain any) {
	if plain == nil {
		v.Set(reflect.Zero(v.Type()))
		return
	}
	var name any = "string"
	if tagged, _ := plain.(Map); len(tagged) == 1 {
		name, plain = fmt.Sprint(tagged[0].Key), tagged[0].Value
	}
	registered, known := typeByName.Load(name)
	if !known {
		fail("name not registered for interface: %v. Call kit.RegisterType or gob.Register for it", name)
	} else if !registered.(reflect.Type).AssignableTo(v.Type()) {
		fail("type mismatch: a %v cannot hold a %v", v.Type(), registered)
	}
	v.Set(r.filled(registered.(reflect.Type), plain))
}

// filled returns a new value of this type.
func (r Rules) filled(t reflect.Type, plain any) reflect.Value {
	v := reflect.New(t).Elem()
	r.fill(v, plain)
	return v
}
