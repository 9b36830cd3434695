package lockstep

import "syscall"

// dieWithHarness lets Linux kill this process when the harness ends, even if the process is blocked in a system call.
func dieWithHarness() {
	syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_PDEATHSIG, uintptr(syscall.SIGKILL), 0)
}
