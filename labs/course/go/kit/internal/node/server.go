package node

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"reflect"
	"sort"
	"strings"
	"sync"

	"labs/kit/internal/wire"
)

// The first part of a frame.
const (
	request int64 = iota
	response
	notification
)

// A Handler answers one kind of request. Its parameters and its result are plain values of the package wire.
type Handler func(params []any) (any, error)

var (
	handlers  sync.Map // the name of a method → Handler
	receivers sync.Map // the name of a service → the value that was registered
)

// Handle sets the handler of a method.
func Handle(method string, handler Handler) {
	handlers.Store(method, handler)
}

// Receiver returns the value that was registered under this name, or nil.
func Receiver(service string) any {
	receiver, _ := receivers.Load(service)
	return receiver
}

// Register offers the methods of receiver as "service.Method", by the rules of net/rpc. If service is empty, it is the
// name of the receiver's type.
func Register(service string, receiver any) error {
	value := reflect.ValueOf(receiver)
	if service == "" {
		service = reflect.Indirect(value).Type().Name()
	}
	if _, taken := receivers.LoadOrStore(service, receiver); taken {
		return fmt.Errorf("a %s is registered already", service)
	}
	for i := 0; i < value.NumMethod(); i++ {
		if method := value.Method(i); isHandler(method.Type()) {
			Handle(service+"."+value.Type().Method(i).Name, handlerOf(method))
		}
	}
	return nil
}

func isHandler(t reflect.Type) bool {
	return t.NumIn() == 2 && t.In(1).Kind() == reflect.Pointer &&
		t.NumOut() == 1 && t.Out(0) == reflect.TypeOf((*error)(nil)).Elem()
}

func handlerOf(method reflect.Value) Handler {
	return func(params []any) (any, error) {
		if len(params) != 1 {
			return nil, fmt.Errorf("this method takes one value, not %d", len(params))
		}
		args, reply := reflect.New(method.Type().In(0)), reflect.New(method.Type().In(1).Elem())
		if err := wire.Fill(args.Interface(), params[0]); err != nil {
			return nil, err
		}
		if reply.Elem().Kind() == reflect.Map {
			reply.Elem().Set(reflect.MakeMap(reply.Elem().Type()))
		}
		if err, failed := method.Call([]reflect.Value{args.Elem(), reply})[0].Interface().(error); failed {
			return nil, err
		}
		return wire.Flatten(reply.Interface())
	}
}

// serveConnection answers requests until the connection ends, or brings something else.
func serveConnection(socket net.Conn) {
	defer socket.Close()
	in := bufio.NewReader(socket)
	for {
		switch frame, err := wire.ReadFrame(in); {
		case err == nil && len(frame) == 4 && frame[0] == request:
			go answer(socket, frame[1], frame[2], frame[3])
		case err == nil && len(frame) == 3 && frame[0] == notification:
			go run(frame[1], frame[2])
		default:
			return
		}
	}
}

func answer(socket net.Conn, id, method, params any) {
	var frame []byte
	result, err := run(method, params)
	if err == nil {
		frame, err = wire.Encode(response, id, nil, result)
	}
	if err != nil {
		frame, _ = wire.Encode(response, id, strings.ToValidUTF8(err.Error(), "?"), nil)
	}
	socket.Write(frame) // Writes of several goroutines do not mix. If this one fails, the caller gets no reply.
}

func run(method, params any) (any, error) {
	name := fmt.Sprintf("%.200s", method) // some clients send the name as bytes
	handler, known := handlers.Load(name)
	if !known {
		return nil, fmt.Errorf("%s has no method %s, only %s", Name, name, strings.Join(methods(), ", "))
	}
	list, isArray := params.([]any)
	if !isArray {
		return nil, errors.New("the parameters must be an array")
	}
	return handler.(Handler)(list)
}

func methods() (names []string) {
	handlers.Range(func(name, _ any) bool {
		names = append(names, name.(string))
		return true
	})
	sort.Strings(names)
	return names
}
