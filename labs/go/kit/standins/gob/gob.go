// Package gob takes the place of encoding/gob in a submission. It is the same, but the kit learns of registered types.
package gob

import (
	"encoding/gob"

	"labs/kit/internal/wire"
)

type (
	Decoder    = gob.Decoder
	Encoder    = gob.Encoder
	GobDecoder = gob.GobDecoder
	GobEncoder = gob.GobEncoder
)

var (
	NewDecoder = gob.NewDecoder
	NewEncoder = gob.NewEncoder
)

// Register allows values of this type in interfaces.
func Register(value any) {
	gob.Register(value)
	wire.RegisterType(value)
}

// RegisterName is like Register. The kit does not use the name.
func RegisterName(name string, value any) {
	gob.RegisterName(name, value)
	wire.RegisterType(value)
}
