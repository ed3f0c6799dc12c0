//go:build !otheros

package process

import "syscall"

// EndsWithParent returns the attributes of a process that is killed if its parent dies first, for example a test that exceeds
// its time limit.
func EndsWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
