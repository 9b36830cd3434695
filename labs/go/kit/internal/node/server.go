package node

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"sort"
	"strings"
	"sync"
	"time"
	"unicode"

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

// Unknown, if set, returns the error for a request "Service.Method" that has no handler.
var Unknown func(method string) error

// Handle sets the handler of a method.
func Handle(method string, handler Handler) {
	handlers.Store(method, handler)
}

// Receiver returns the value that was registered under this name, or nil.
func Receiver(service string) any {
	receiver, _ := receivers.Load(service)
	return receiver
}

// Register offers handlers as "service.Method". It returns false, and changes nothing, if the name is taken.
func Register(service string, receiver any, methods map[string]Handler) bool {
	if _, taken := receivers.LoadOrStore(service, receiver); taken {
		return false
	}
	for name, handler := range methods {
		Handle(service+"."+name, handler)
	}
	return true
}

// Handlers returns, by name, those methods of receiver that have the form that net/rpc asks for.
func Handlers(receiver any, rules wire.Rules) map[string]Handler {
	value, found := reflect.ValueOf(receiver), map[string]Handler{}
	for i := 0; i < value.NumMethod(); i++ {
		t := value.Method(i).Type()
		if isHandler(t) && (!rules.Strict || IsPublic(t.In(0)) && IsPublic(t.In(1))) {
			found[value.Type().Method(i).Name] = handlerOf(value.Method(i), rules)
		}
	}
	return found
}

// IsPublic reports whether other packages can name this type.
func IsPublic(t reflect.Type) bool {
	t = wire.Base(t)
	return t.PkgPath() == "" || unicode.IsUpper([]rune(t.Name())[0])
}

func isHandler(t reflect.Type) bool {
	return t.NumIn() == 2 && t.In(1).Kind() == reflect.Pointer &&
		t.NumOut() == 1 && t.Out(0) == reflect.TypeOf((*error)(nil)).Elem()
}

func handlerOf(method reflect.Value, rules wire.Rules) Handler {
	return func(params []any) (any, error) {
		if len(params) != 1 {
			return nil, fmt.Errorf("this method takes one value, not %d", len(params))
		}
		args, reply := reflect.New(method.Type().In(0)), reflect.New(method.Type().In(1).Elem())
		if err := rules.Fill(args.Interface(), params[0]); err != nil {
			return nil, err
		}
		if t := reply.Elem().Type(); t.Kind() == reflect.Map {
			reply.Elem().Set(reflect.MakeMap(t))
		} else if t.Kind() == reflect.Slice && rules.Strict {
			reply.Elem().Set(reflect.MakeSlice(t, 0, 0))
		}
		err, failed := method.Call([]reflect.Value{args.Elem(), reply})[0].Interface().(error)
		if !failed {
			return flattenReply(reply.Interface(), rules)
		} else if SoundsLost(err) {
			err = errors.New(" " + err.Error())
		}
		return nil, err
	}
}

// BadReply begins the error of a request that was executed, but whose reply cannot be sent.
const BadReply = "rpc: cannot send the reply: "

func flattenReply(reply any, rules wire.Rules) (any, error) {
	plain, err := rules.Flatten(reply)
	if err != nil {
		wire.WarnUnsendable(err)
		err = errors.New(BadReply + err.Error())
	}
	return plain, err
}

// A Dispatcher answers requests for any method.
type Dispatcher func(method string, params []any) (any, error)

// A client that has closed only its sending side still gets its replies. But a client that has died looks the same,
// and a handler may never return. So the wait is limited.
const lastRepliesWithin = 2 * time.Second

// ServeConnection answers requests until the connection ends, or brings something else.
func ServeConnection(socket io.ReadWriteCloser, d Dispatcher) {
	defer socket.Close()
	in := bufio.NewReader(socket)
	var unanswered sync.WaitGroup
	for {
		switch frame, err := wire.ReadFrame(in); {
		case err == nil && IsRequest(frame):
			unanswered.Add(1)
			go func() {
				d.answer(socket, frame[1], frame[2], frame[3])
				unanswered.Done()
			}()
		case err == nil && len(frame) == 3 && frame[0] == notification:
			go d.run(frame[1], frame[2])
		default:
			if _, isTCP := socket.(*net.TCPConn); isTCP && err == io.EOF {
				limit := time.AfterFunc(lastRepliesWithin, func() { socket.Close() })
				unanswered.Wait()
				limit.Stop()
			}
			return
		}
	}
}

// IsRequest reports whether a frame asks for a response.
func IsRequest(frame []any) bool {
	return len(frame) == 4 && frame[0] == request
}

// Answer runs the handler of a request, and writes the response.
func Answer(to io.Writer, frame []any) {
	Dispatcher(dispatch).answer(to, frame[1], frame[2], frame[3])
}

func (d Dispatcher) answer(socket io.Writer, id, method, params any) {
	var frame []byte
	result, err := d.run(method, params)
	if err == nil {
		frame, err = wire.Encode(response, id, nil, result)
	}
	if err != nil {
		frame, _ = wire.Encode(response, id, strings.ToValidUTF8(err.Error(), "?"), nil)
	}
	socket.Write(frame) // Writes of several goroutines do not mix. If this one fails, the caller gets no reply.
}

func (d Dispatcher) run(method, params any) (any, error) {
	list, isArray := params.([]any)
	if !isArray {
		return nil, errors.New("the parameters must be an array")
	}
	return d(fmt.Sprintf("%.200s", method), list) // some clients send the name as bytes
}

func dispatch(method string, params []any) (any, error) {
	if handler, known := handlers.Load(method); known {
		return handler.(Handler)(params)
	} else if Unknown != nil && strings.Contains(method, ".") {
		return nil, Unknown(method)
	}
	return nil, fmt.Errorf("%s has no method %s, only %s", Name, method, strings.Join(methods(), ", "))
}

func methods() (names []string) {
	handlers.Range(func(name, _ any) bool {
		names = append(names, name.(string))
		return true
	})
	sort.Strings(names)
	return names
}
