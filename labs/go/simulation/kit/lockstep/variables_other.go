//go:build !linux

package lockstep

// answerWithVariables always fails. Only on Linux can a Go program go on in a forked copy.
func answerWithVariables(int64) { write(appendHeader(stacks[:0], answer, -1, 0)) }
