package main

import (
	"net"
	"net/rpc"
)

func serve() {
	listener, err := net.Listen("unix", address)
	if err != nil {
		panic(err)
	}
	go rpc.Accept(listener)
}
