package wire

import (
	"bufio"
	"bytes"
	"encoding/gob"
	"math"
	"math/big"
	"reflect"
	"strings"
	"testing"
	"time"
)

type Op struct {
	Key    string
	hidden int
}

type ByPointer struct{ N int }
type Unregistered struct{ N int }
type Secret struct{ n int }
type Err string

type Message struct {
	Op
	OK      bool
	N       int
	U       uint64
	F       float64
	Err     Err
	Bytes   []byte
	List    []string
	Table   map[Op]int
	Tables  [2]map[string]string
	Numbers [2]int64
	Pointer *int
	Next    *Message
	Value   any
	Values  []any
	When    time.Time
	Big     *big.Int
	Done    chan int
}

func full() *Message {
	one := 1
	return &Message{
		Op: Op{"k", 1}, OK: true, N: math.MinInt64, U: math.MaxUint64, F: 0.5, Err: "\xff", Bytes: []byte{0},
		List: make([]string, 70000), Table: map[Op]int{{Key: "a"}: -33}, Numbers: [2]int64{300, 70000}, Pointer: &one,
		Next: &Message{N: -1}, Value: strings.Repeat("é", 200), When: time.Unix(5, 0).UTC(), Big: big.NewInt(7),
		Values: []any{nil, 0, "", "\xff", int64(1), []byte{1}, []string{"a"}, Op{"k", 1}, &Op{}, ByPointer{2}},
	}
}

func send(value, target any) error {
	plain, err := Flatten(value)
	if err != nil {
		return err
	}
	data, _ := Encode(plain)
	frame, err := ReadFrame(bufio.NewReader(bytes.NewReader(data)))
	if err != nil {
		return err
	}
	return Fill(target, frame[0])
}

func sendWithGob(value, target any) error {
	var buffer bytes.Buffer
	if err := gob.NewEncoder(&buffer).Encode(value); err != nil {
		return err
	}
	return gob.NewDecoder(&buffer).Decode(target)
}

func TestWhatArrivesIsTheSameAsWithGob(t *testing.T) {
	for _, value := range []any{Op{}, &ByPointer{}} {
		gob.Register(value)
		RegisterType(value)
	}
	values := []any{
		full(), Message{}, struct{}{}, Op{Key: "only"}, Secret{1}, "no struct", struct{ Other int }{1},
		Message{List: []string{}, Bytes: []byte{}, Table: map[Op]int{}, Pointer: new(int), Next: &Message{}, Value: 0},
		Message{Table: map[Op]int{{Key: "b"}: 0}, List: []string{"x"}, Value: ""},
		Message{Value: Unregistered{}}, struct{ N string }{"text"}, struct{ N, Other int8 }{1, 2},
	}
	for i, value := range values {
		for j, target := range []func() *Message{func() *Message { return &Message{} }, full} {
			got, want := target(), target()
			err, gobErr := send(value, got), sendWithGob(value, want)
			if (err == nil) != (gobErr == nil) {
				t.Errorf("value %d, target %d: the error is %v, but with gob %v", i, j, err, gobErr)
			} else if err == nil && !reflect.DeepEqual(got, want) {
				got.List, want.List = nil, nil // too long to print
				t.Errorf("value %d, target %d:\n got %+v\nwant %+v", i, j, got, want)
			}
		}
	}
}

func TestAValueThatContainsItselfIsAnError(t *testing.T) {
	loop := &Message{}
	loop.Next = loop
	if _, err := Flatten(loop); err == nil {
		t.Error("there is no error")
	}
}

func TestGarbageIsAnError(t *testing.T) {
	for _, data := range []string{"", "\x01", "\x91\xc1", "\x92\x01", "\x91\xdb\xff\xff\xff\xff", "\xdd\xff\xff\xff\xff",
		strings.Repeat("\x91", 2000) + "\x01"} {
		if _, err := ReadFrame(bufio.NewReader(strings.NewReader(data))); err == nil {
			t.Errorf("%.20q is no error", data)
		}
	}
}
