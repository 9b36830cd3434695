package wire

// A struct is sent as a map from the names of its fields to their values, so that a trace can show it. What arrives is
// the same as with encoding/gob, because solutions of the original course rely on that:
//
//   - Unexported fields, channels and functions are not sent. The receiver matches fields by name.
//   - A field with a zero value leaves the receiver's field as it is. A map is added to the receiver's map.
//   - A pointer is sent as the value that it points to.
//   - A value in an interface needs a registered type. It is sent as {"kvpaxos.Op": value}, unless it is a string.

import (
	"encoding"
	"fmt"
	"reflect"
	"sync"
)

var (
	typeByName sync.Map // string → the reflect.Type that was registered
	nameByType sync.Map // reflect.Type, without pointers → string
)

func init() {
	for _, value := range []any{
		false, "", 0, int8(0), int16(0), int32(0), int64(0), float32(0), 0.0,
		uint(0), uint8(0), uint16(0), uint32(0), uint64(0), uintptr(0),
	} {
		RegisterType(value)
		RegisterType(reflect.Zero(reflect.SliceOf(reflect.TypeOf(value))).Interface())
	}
}

// RegisterType allows values of this type in interfaces.
func RegisterType(value any) {
	registered := reflect.TypeOf(value)
	base := registered
	for base.Kind() == reflect.Pointer {
		base = base.Elem()
	}
	name := base.String()
	if other, taken := typeByName.LoadOrStore(name, registered); taken && other != registered {
		name = base.PkgPath() + ":" + registered.String() // two packages may have the same name
		typeByName.Store(name, registered)
	}
	nameByType.LoadOrStore(base, name)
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

// Flatten returns the plain value of a Go value.
func Flatten(value any) (plain any, err error) {
	defer catch(&err)
	return flatten(reflect.ValueOf(value), 0), nil
}

func flatten(v reflect.Value, depth int) any {
	if depth > maxDepth/2 {
		fail("cannot send a value that is nested so deeply. Does it point to itself?")
	}
	if marshal, _ := ownEncoding(v); marshal != nil {
		data, err := marshal()
		if err != nil {
			fail("cannot send a %v: %v", v.Type(), err)
		}
		return data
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
	case kind == reflect.String:
		return v.String()
	case kind == reflect.Pointer:
		return flatten(v.Elem(), depth+1)
	case kind == reflect.Interface:
		return flattenInterface(v.Elem(), depth)
	case kind == reflect.Struct:
		return flattenStruct(v, depth)
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return v.Bytes()
	case kind == reflect.Slice || kind == reflect.Array:
		items := make([]any, v.Len())
		for i := range items {
			items[i] = flatten(v.Index(i), depth+1)
		}
		return items
	case kind == reflect.Map:
		entries := make(Map, 0, v.Len())
		for each := v.MapRange(); each.Next(); {
			entries = append(entries, Entry{flatten(each.Key(), depth+1), flatten(each.Value(), depth+1)})
		}
		return entries
	}
	fail("cannot send a %v", v.Type())
	return nil
}

func flattenInterface(content reflect.Value, depth int) any {
	if !content.IsValid() {
		return nil
	}
	if text, isString := content.Interface().(string); isString {
		return text
	}
	base := content.Type()
	for base.Kind() == reflect.Pointer {
		base = base.Elem()
	}
	name, known := nameByType.Load(base)
	if !known {
		fail("type not registered for interface: %v. Call kit.RegisterType or gob.Register for it", base)
	}
	return Map{{name, flatten(content, depth+1)}}
}

func flattenStruct(v reflect.Value, depth int) Map {
	fields := Map{}
	for i := 0; i < v.NumField(); i++ {
		field, value := v.Type().Field(i), v.Field(i)
		switch kind := value.Kind(); {
		case !field.IsExported() || kind == reflect.Chan || kind == reflect.Func:
		case (kind == reflect.Pointer || kind == reflect.Map || encodesItself(value)) && value.IsZero():
			fields = append(fields, Entry{field.Name, nil})
		default:
			fields = append(fields, Entry{field.Name, flatten(value, depth+1)})
		}
	}
	if len(fields) == 0 && v.NumField() > 0 {
		fail("type %v has no exported fields. Begin their names with capital letters", v.Type())
	}
	return fields
}

func encodesItself(v reflect.Value) bool {
	marshal, _ := ownEncoding(v)
	return marshal != nil
}

// ownEncoding returns the methods of a struct that encodes itself, such as time.Time or big.Int. Otherwise it returns nil.
func ownEncoding(v reflect.Value) (marshal func() ([]byte, error), unmarshal func([]byte) error) {
	if v.Kind() != reflect.Struct || reflect.PointerTo(v.Type()).NumMethod() == 0 {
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
func Fill(pointer, plain any) (err error) {
	defer catch(&err)
	v := reflect.ValueOf(pointer)
	if v.Kind() != reflect.Pointer || v.IsNil() {
		fail("cannot store a message in a %T: it needs a pointer", pointer)
	}
	fill(v.Elem(), plain)
	return nil
}

func fill(v reflect.Value, plain any) {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		fill(v.Elem(), plain)
	case reflect.Interface:
		fillInterface(v, plain)
	default:
		if !fillConcrete(v, plain) {
			fail("type mismatch: a %v cannot hold %.100s", v.Type(), fmt.Sprint(plain))
		}
	}
}

// fillConcrete reports whether the value fits.
func fillConcrete(v reflect.Value, plain any) bool {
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
		return plain >= 0 && fillConcrete(v, uint64(plain))
	case uint64:
		if v.CanUint() && !v.OverflowUint(plain) {
			v.SetUint(plain)
			return true
		}
	case float64:
		if v.CanFloat() {
			v.SetFloat(plain)
			return true
		}
	case []byte:
		if _, unmarshal := ownEncoding(v); unmarshal != nil {
			return unmarshal(plain) == nil
		} else if kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes(plain)
			return true
		}
		return fillConcrete(v, string(plain))
	case []any:
		return fillItems(v, plain)
	case Map:
		return kind == reflect.Struct && fillStruct(v, plain) || kind == reflect.Map && fillMap(v, plain)
	}
	return false
}

func fillItems(v reflect.Value, items []any) bool {
	if v.Kind() == reflect.Slice {
		v.Set(reflect.Zero(v.Type()))
		if len(items) > 0 {
			v.Set(reflect.MakeSlice(v.Type(), len(items), len(items)))
		}
	} else if v.Kind() != reflect.Array || v.Len() != len(items) {
		return false
	}
	for i, item := range items {
		fill(v.Index(i), item)
	}
	return true
}

func fillMap(v reflect.Value, entries Map) bool {
	if v.IsNil() {
		v.Set(reflect.MakeMapWithSize(v.Type(), len(entries)))
	}
	for _, entry := range entries {
		v.SetMapIndex(filled(v.Type().Key(), entry.Key), filled(v.Type().Elem(), entry.Value))
	}
	return true
}

func fillStruct(v reflect.Value, fields Map) bool {
	matched := len(fields) == 0 || v.NumField() == 0
	for _, entry := range fields {
		name, _ := entry.Key.(string)
		field, found := v.Type().FieldByName(name)
		if !found || !field.IsExported() {
			continue
		}
		target, err := v.FieldByIndexErr(field.Index)
		matched = matched || err == nil
		if err == nil && !isZero(entry.Value, target.Kind()) {
			fill(target, entry.Value)
		}
	}
	return matched
}

// isZero reports whether gob would not have sent this value of a field.
func isZero(plain any, field reflect.Kind) bool {
	switch plain := plain.(type) {
	case nil:
		return true
	case []any:
		return len(plain) == 0
	case []byte:
		return len(plain) == 0
	case Map:
		return false
	}
	return field != reflect.Interface && reflect.ValueOf(plain).IsZero()
}

func fillInterface(v reflect.Value, plain any) {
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
	v.Set(filled(registered.(reflect.Type), plain))
}

// filled returns a new value of this type.
func filled(t reflect.Type, plain any) reflect.Value {
	v := reflect.New(t).Elem()
	fill(v, plain)
	return v
}
