// Package wire turns Go values into MessagePack, and back.
//
// It takes two steps. values.go converts between any Go value and a plain value: nil, bool, int64, uint64, float64,
// string, []byte, []any or Map. This file converts between plain values and bytes.
package wire

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"unicode/utf8"
)

// The limits of the process contract.
const (
	maxBytes = 64 << 20
	maxDepth = 1024
)

var errTooLarge = errors.New("a message may have at most 64 MiB and 1,024 levels")

// Map is a MessagePack map. It is a list, because its keys may be maps themselves.
type Map []Entry

// Entry is a key of a Map with its value.
type Entry struct{ Key, Value any }

// Encode returns the bytes of a frame whose parts are plain values.
func Encode(parts ...any) ([]byte, error) {
	frame := appendValue(nil, parts)
	if len(frame) > maxBytes {
		return nil, errTooLarge
	}
	return frame, nil
}

func appendValue(out []byte, value any) []byte {
	switch value := value.(type) {
	case nil:
		return append(out, 0xc0)
	case bool:
		if value {
			return append(out, 0xc3)
		}
		return append(out, 0xc2)
	case int64:
		if value >= 0 && value <= math.MaxUint32 {
			return uintCodes.append(out, uint64(value))
		} else if value < 0 && value >= -32 {
			return append(out, byte(value))
		}
		return binary.BigEndian.AppendUint64(append(out, 0xd3), uint64(value))
	case uint64: // Only unsigned numbers get this code, so the receiver can tell a uint from an int.
		return binary.BigEndian.AppendUint64(append(out, 0xcf), value)
	case float64:
		return binary.BigEndian.AppendUint64(append(out, 0xcb), math.Float64bits(value))
	case string:
		if !utf8.ValidString(value) { // a Go string may hold any bytes, but a MessagePack string may not
			return appendValue(out, []byte(value))
		}
		return append(strCodes.append(out, uint64(len(value))), value...)
	case []byte:
		return append(binCodes.append(out, uint64(len(value))), value...)
	case []any:
		out = arrayCodes.append(out, uint64(len(value)))
		for _, item := range value {
			out = appendValue(out, item)
		}
		return out
	case Map:
		out = mapCodes.append(out, uint64(len(value)))
		for _, entry := range value {
			out = appendValue(appendValue(out, entry.Key), entry.Value)
		}
		return out
	}
	panic(fmt.Sprintf("%T is not a plain value", value))
}

// codes are the first bytes of a type. A number or length below limit is added to small. Others follow the code for
// one, two or four bytes.
type codes struct{ small, limit, one, two, four byte }

var (
	uintCodes  = codes{0x00, 128, 0xcc, 0xcd, 0xce}
	strCodes   = codes{0xa0, 32, 0xd9, 0xda, 0xdb}
	binCodes   = codes{one: 0xc4, two: 0xc5, four: 0xc6}
	arrayCodes = codes{small: 0x90, limit: 16, two: 0xdc, four: 0xdd}
	mapCodes   = codes{small: 0x80, limit: 16, two: 0xde, four: 0xdf}
)

func (c codes) append(out []byte, number uint64) []byte {
	switch {
	case number < uint64(c.limit):
		return append(out, c.small+byte(number))
	case number <= math.MaxUint8 && c.one != 0:
		return append(out, c.one, byte(number))
	case number <= math.MaxUint16:
		return binary.BigEndian.AppendUint16(append(out, c.two), uint16(number))
	}
	return binary.BigEndian.AppendUint32(append(out, c.four), uint32(number))
}

// ReadFrame reads one array, and returns its parts as plain values.
func ReadFrame(in *bufio.Reader) ([]any, error) {
	r := reader{in: in, room: maxBytes}
	frame, isArray := r.value(0).([]any)
	if r.err == nil && !isArray {
		return nil, errors.New("a frame must be an array")
	}
	for i := 0; i < 2 && i < len(frame)-1; i++ { // the kind and the msgid may come in any encoding
		if number, isUnsigned := frame[i].(uint64); isUnsigned {
			frame[i] = int64(number)
		}
	}
	return frame, r.err
}

// A reader keeps its first error, and reads nothing after it.
type reader struct {
	in   *bufio.Reader
	room uint64 // how many more bytes the frame may have
	err  error
}

func (r *reader) value(depth int) any {
	if depth > maxDepth {
		r.err = errTooLarge
	}
	switch code := r.number(1); {
	case code < 0x80 || code >= 0xe0:
		return int64(int8(code))
	case code < 0x90:
		return r.entries(code-0x80, depth)
	case code < 0xa0:
		return r.items(code-0x90, depth)
	case code < 0xc0:
		return string(r.bytes(code - 0xa0))
	case code == 0xc0:
		return nil
	case code == 0xc2 || code == 0xc3:
		return code == 0xc3
	case code >= 0xc4 && code <= 0xc6:
		return r.bytes(r.number(1 << (code - 0xc4)))
	case code == 0xca:
		return float64(math.Float32frombits(uint32(r.number(4))))
	case code == 0xcb:
		return math.Float64frombits(r.number(8))
	case code >= 0xcc && code <= 0xce:
		return int64(r.number(1 << (code - 0xcc)))
	case code == 0xcf:
		return r.number(8)
	case code >= 0xd0 && code <= 0xd3:
		size := 1 << (code - 0xd0)
		unused := 64 - 8*size
		return int64(r.number(size)) << unused >> unused // the shifts extend the sign
	case code >= 0xd9 && code <= 0xdb:
		return string(r.bytes(r.number(1 << (code - 0xd9))))
	case code == 0xdc || code == 0xdd:
		return r.items(r.number(2<<(code-0xdc)), depth)
	case code == 0xde || code == 0xdf:
		return r.entries(r.number(2<<(code-0xde)), depth)
	default:
		r.err = fmt.Errorf("no value of the labs begins with the byte %#x", code)
		return nil
	}
}

func (r *reader) items(count uint64, depth int) []any {
	items := []any{}
	for ; count > 0 && r.err == nil; count-- {
		items = append(items, r.value(depth+1))
	}
	return items
}

func (r *reader) entries(count uint64, depth int) Map {
	entries := Map{}
	for ; count > 0 && r.err == nil; count-- {
		entries = append(entries, Entry{r.value(depth + 1), r.value(depth + 1)})
	}
	return entries
}

func (r *reader) number(size int) (number uint64) {
	for _, next := range r.bytes(uint64(size)) {
		number = number<<8 | uint64(next)
	}
	return number
}

func (r *reader) bytes(count uint64) []byte {
	if r.err == nil && count > r.room {
		r.err = errTooLarge
	}
	if r.err != nil {
		return nil
	}
	r.room -= count
	data := make([]byte, count)
	if _, r.err = io.ReadFull(r.in, data); r.err != nil {
		return nil
	}
	return data
}
