// The program that the tests start, as PROGRAM ROLE NAME NET ARGUMENTS.
//
// The build adds the files of a lab's folder go/roles to this package. Each of them starts a package of the submission,
// and turns the messages of common/protocol.py into calls of its functions.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"path"
	"reflect"
	"runtime"
	"strings"
	"sync"

	"labs/kit/internal/node"
	"labs/kit/internal/wire"
)

var (
	roles   = map[string]func(arguments []byte){}
	lacking string // what the submission lacks for its other roles; the build sets it
)

func main() {
	if len(os.Args) != 5 {
		log.Fatalf("usage: %s ROLE NAME NET ARGUMENTS", os.Args[0])
	}
	role, name, network, arguments := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	log.SetFlags(log.Ltime | log.Lmicroseconds | log.Lmsgprefix)
	log.SetPrefix(name + " ")
	if roles[role] == nil {
		log.Fatalf("cannot start: this Go submission has no code for %q. %s", role, lacking)
	}
	if err := node.Open(name, network); err != nil {
		log.Fatal(err)
	}
	roles[role]([]byte(arguments))
	log.Fatal(node.Serve())
}

// role defines a role. The fields of the struct A are its arguments.
func role[A any](name string, start func(A)) {
	roles[name] = func(text []byte) {
		var arguments A
		if err := json.Unmarshal(text, &arguments); err != nil {
			log.Fatalf("cannot read the arguments %s: %v", text, err)
		}
		start(arguments)
	}
}

// indexIn returns the place of this server in a list of names.
func indexIn(names []string) int {
	for i, name := range names {
		if name == node.Name {
			return i
		}
	}
	log.Fatalf("cannot start: it is not one of %v", names)
	return -1
}

// construct calls a function with as many of the arguments as it takes, and returns its result. Some functions of the
// skeleton take one argument more or less than those of other courses. Further parameters get their zero value.
func construct(function any, arguments ...any) any {
	f := reflect.ValueOf(function)
	values := make([]reflect.Value, f.Type().NumIn())
	if f.Type().IsVariadic() && len(values) > len(arguments) {
		values = values[:len(values)-1]
	}
	for i := range values {
		values[i] = reflect.Zero(f.Type().In(i))
		if i < len(arguments) {
			values[i] = reflect.ValueOf(arguments[i])
		}
		if !values[i].Type().AssignableTo(f.Type().In(i)) {
			name := path.Base(runtime.FuncForPC(f.Pointer()).Name())
			log.Fatalf("cannot start: parameter %d of %s has the type %v, but must be a %v, as in the skeleton",
				i+1, name, f.Type().In(i), values[i].Type())
		}
	}
	if results := f.Call(values); len(results) > 0 {
		return results[0].Interface()
	}
	return nil
}

// A record is a message of common/protocol.py: its fields, after its name if it is a Reply.
type record []any

var done = record{"Done"}

// handle answers a request of the tests. function takes the fields of the request, and returns a record or an error.
func handle(method string, function any) {
	f := reflect.ValueOf(function)
	node.Handle(method, func(params []any) (any, error) {
		if len(params) != f.Type().NumIn() {
			return nil, fmt.Errorf("%s has %d fields, not %d", method, f.Type().NumIn(), len(params))
		}
		values := make([]reflect.Value, len(params))
		for i, param := range params {
			field := reflect.New(f.Type().In(i))
			if err := wire.Fill(field.Interface(), param); err != nil {
				return nil, err
			}
			values[i] = field.Elem()
		}
		return plain(f.Call(values)[0].Interface())
	})
}

func plain(value any) (result any, err error) {
	switch value := value.(type) {
	case error:
		return nil, value
	case record:
		fields := make([]any, len(value))
		for i := 0; i < len(value) && err == nil; i++ {
			fields[i], err = plain(value[i])
		}
		return fields, err
	}
	return wire.Flatten(value)
}

var clerkBusy sync.Mutex

// alone runs an operation of a clerk, which does one thing at a time.
func alone(operation func()) record {
	clerkBusy.Lock()
	defer clerkBusy.Unlock()
	operation()
	return done
}

// mismatch says how a method of the solution differs from the one that the tests call.
func mismatch(receiver any, name, signature string) error {
	value := reflect.ValueOf(receiver)
	owner := wire.Base(value.Type()).Name()
	if method := value.MethodByName(name); method.IsValid() {
		found := strings.TrimPrefix(method.Type().String(), "func")
		return fmt.Errorf("the %s has %s%s, but the tests call %s%s", owner, name, found, name, signature)
	}
	return fmt.Errorf("the %s has no method %s%s", owner, name, signature)
}

// A getter is the clerk of a key/value service. Its Put and Append differ between skeletons, so they are looked up.
type getter interface {
	Get(key string) string
}

// withoutAppend says why a clerk has no method Append, if a variant knows that.
var withoutAppend string

func serveClerk(ck getter) {
	node.Watch(ck)
	handle("Get", func(key string) record {
		var value string
		alone(func() { value = ck.Get(key) })
		return record{"Value", value}
	})
	handle("Put", func(key, value string) any { return write(ck, "Put", key, value) })
	handle("Append", func(key, value string) any { return write(ck, "Append", key, value) })
}

// write calls Put or Append. Like the tests of the original course, it ignores any results.
func write(ck getter, name, key, value string) any {
	method, text := reflect.ValueOf(ck).MethodByName(name), reflect.TypeOf(key)
	if !method.IsValid() && name == "Append" && withoutAppend != "" {
		return errors.New(withoutAppend)
	} else if !method.IsValid() || !takes(method.Type(), text, text) {
		return mismatch(ck, name, "(key, value string)")
	}
	return alone(func() { method.Call([]reflect.Value{reflect.ValueOf(key), reflect.ValueOf(value)}) })
}

// takes reports whether a function can be called with arguments of these types.
func takes(function reflect.Type, arguments ...reflect.Type) bool {
	required := function.NumIn()
	if function.IsVariadic() {
		required--
	}
	if required != len(arguments) {
		return false
	}
	for i, argument := range arguments {
		if !argument.AssignableTo(function.In(i)) {
			return false
		}
	}
	return true
}

// serveInstances answers Max and Min with the value that was registered under this name, if it has these methods.
func serveInstances(service string) {
	type instances interface {
		Max() int
		Min() int
	}
	if peer, ok := node.Receiver(service).(instances); ok {
		handle("Max", func() record { return record{"Number", peer.Max()} })
		handle("Min", func() record { return record{"Number", peer.Min()} })
	}
}
