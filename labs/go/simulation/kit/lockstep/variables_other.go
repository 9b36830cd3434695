//go:build !linux

package lockstep

// Only on Linux can a Go program go on in a forked copy.
const hasReader = false

func answerWithVariables(int64) {}
