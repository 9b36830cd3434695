//go:build go1.22

package viewservice

import "math/rand/v2"

func init() {
	sources["math/rand/v2"] = func() any { return rand.Uint64() }
}
