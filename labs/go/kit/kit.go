// Package kit connects a server to the others. Do not change this folder: the tests use the official copy.
//
// A message is a struct. As with encoding/gob, only fields whose names begin with a capital letter are sent, and the
// receiver gets a copy of its own.
package kit

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"labs/kit/internal/node"
	"labs/kit/internal/wire"
)

// CallTimeout is how long Call waits for a reply.
const CallTimeout = 2 * time.Second

// Call runs a method such as "ViewServer.Ping" on a server, and waits for the reply. reply must be a pointer.
//
// The result is false if no reply came. The request may or may not have been executed then. Everything else that can go
// wrong is a bug, such as an unknown method or a handler that returns an error, and makes Call panic.
func Call(server, method string, args, reply any) bool {
	return CallWithin(CallTimeout, server, method, args, reply)
}

// CallWithin is Call with another timeout.
func CallWithin(timeout time.Duration, server, method string, args, reply any) bool {
	target := reflect.ValueOf(reply)
	if target.Kind() != reflect.Pointer || target.IsNil() {
		panic(fmt.Sprintf("%s: the reply must be a pointer, as in &reply, but it is a %T", method, reply))
	}
	target.Elem().Set(reflect.Zero(target.Type().Elem())) // nothing of an earlier reply remains

	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	plain, err := wire.Flatten(args)
	if err == nil {
		plain, err = node.Call(ctx, server, method, plain)
	}
	if err == nil && !node.Imaginary(server) {
		err = wire.Fill(reply, plain)
	}
	if err != nil && !node.SoundsLost(err) {
		panic(fmt.Sprintf("%s to %s: %v", method, server, err))
	}
	return err == nil
}

// Register lets other servers call those methods of receiver that have this form:
//
//	func (vs *ViewServer) Ping(args *PingArgs, reply *PingReply) error
//
// Each request runs in a goroutine of its own. The reply is read after the method has returned and released its locks.
// So put copies of your maps and slices into it.
func Register(receiver any) {
	service := wire.Base(reflect.TypeOf(receiver)).Name()
	if !node.Register(service, receiver, node.Handlers(receiver, wire.Rules{})) {
		panic(fmt.Errorf("a %s is registered already", service))
	}
}

// RegisterType allows values of this type in a field of type any, as in RegisterType(Op{}). Both the sender and the
// receiver must call it. Strings, numbers and slices of them need no registration.
func RegisterType(value any) {
	wire.RegisterType(value)
}

// Restarted reports whether a server with this name has run before. Its memory is lost.
func Restarted() bool {
	return node.Lives > 0
}
