//go:build !linux || otheros

package process

import "syscall"

// EndsWithParent returns empty attributes, because only Linux can kill a process when its parent dies.
func EndsWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{} }
