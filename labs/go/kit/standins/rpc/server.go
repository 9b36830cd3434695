package rpc

import (
	"errors"
	"io"
	"log"
	"reflect"
	"strings"
	"sync"

	"labs/kit/internal/node"
	"labs/kit/internal/wire"
	"labs/kit/standins/sockets"
)

// A Server offers methods. A process is one server of the labs, so others can call the methods of all its Servers. If
// two Servers have a service with the same name, the first one gets these calls.
type Server struct {
	services sync.Map // the name of a service → map[string]node.Handler
}

var DefaultServer = NewServer()

func NewServer() *Server                           { return &Server{} }
func Register(receiver any) error                  { return DefaultServer.Register(receiver) }
func RegisterName(name string, receiver any) error { return DefaultServer.RegisterName(name, receiver) }
func ServeConn(conn io.ReadWriteCloser)            { DefaultServer.ServeConn(conn) }
func Accept(listener net.Listener)                 { DefaultServer.Accept(listener) }

func (s *Server) Register(receiver any) error {
	t := wire.Base(reflect.TypeOf(receiver))
	if !node.IsPublic(t) {
		return refuse("type " + t.Name() + " is not exported")
	}
	return s.RegisterName(t.Name(), receiver)
}

func (s *Server) RegisterName(name string, receiver any) error {
	t, methods := reflect.TypeOf(receiver), node.Handlers(receiver, rules)
	if name == "" {
		return refuse("no service name for type " + t.String())
	}
	if len(methods) == 0 {
		reason := "type " + name + " has no exported methods of suitable type"
		if len(node.Handlers(reflect.New(t).Interface(), rules)) > 0 {
			reason += " (hint: pass a pointer to value of that type)"
		}
		return refuse(reason)
	}
	if _, taken := s.services.LoadOrStore(name, methods); taken {
		return errors.New("rpc: service already defined: " + name)
	}
	node.Register(name, receiver, methods)
	return nil
}

// refuse also logs the error, because few callers look at the result of Register.
func refuse(reason string) error {
	err := errors.New("rpc.Register: " + reason)
	log.Print(err)
	return err
}

// Accept waits until the listener is closed.
func (*Server) Accept(listener net.Listener) { listener.Accept() }

// ServeConn answers a Client of this process over a net.Pipe. A listener gets no connections.
func (s *Server) ServeConn(conn io.ReadWriteCloser) {
	node.ServeConnection(conn, func(method string, params []any) (any, error) {
		service, name := split(method)
		found, hasService := s.services.Load(service)
		if methods, _ := found.(map[string]node.Handler); methods[name] != nil {
			return methods[name](params)
		}
		return nil, unknown(method, hasService)
	})
}

func init() {
	node.Unknown = func(method string) error {
		service, _ := split(method)
		return unknown(method, node.Receiver(service) != nil)
	}
}

func split(method string) (service, name string) {
	start := strings.LastIndex(method, ".") + 1
	return strings.TrimSuffix(method[:start], "."), method[start:]
}

func unknown(method string, hasService bool) error {
	if hasService {
		return errors.New("rpc: can't find method " + method)
	}
	return errors.New("rpc: can't find service " + method)
}
