// Package rpc takes the place of net/rpc in a submission. It sends each call over the links of the labs.
//
// It does not import net/rpc, because every build would then have to compile and link net/http.
package rpc

import (
	"encoding/gob"
	"io"
	"reflect"
	"sync"

	// net/rpc links these by way of net/http, so a solution can call crypto.MD5.New() without importing crypto/md5.
	_ "crypto/md5"
	_ "crypto/sha1"
	_ "crypto/sha256"
	_ "crypto/sha512"

	"labs/kit/internal/wire"
)

var (
	rules    = wire.Rules{Strict: true, CheckType: checkType}
	sendable sync.Map // the set of the types that gob has accepted
)

// checkType asks the real gob whether a type can be sent. An empty slice lets gob judge the type without a value.
func checkType(t reflect.Type) error {
	if _, known := sendable.Load(t); known {
		return nil
	}
	err := gob.NewEncoder(io.Discard).EncodeValue(reflect.Zero(reflect.SliceOf(t)))
	if err == nil {
		sendable.Store(t, true)
	}
	return err
}

// flatten returns the plain value of args. If there is none, the real gob words the error.
func flatten(args any) (any, error) {
	plain, err := rules.Flatten(args)
	if err != nil {
		wire.WarnUnsendable(err)
	}
	if err != nil && err != wire.ErrTooDeep { // gob would follow a cycle until the stack overflows
		if reason := gob.NewEncoder(io.Discard).Encode(args); reason != nil {
			err = reason
		}
	}
	return plain, err
}
