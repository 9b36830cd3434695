//go:build !linux

package lockstep

// dieWithHarness does nothing here. The process ends with its current step, because its pipes are closed.
func dieWithHarness() {}
