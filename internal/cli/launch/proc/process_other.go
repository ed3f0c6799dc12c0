//go:build !linux || otheros

package proc

import (
	"net/netip"
	"os/exec"
)

// HideMemory and endWithParent do nothing on this system.
func HideMemory() error { return nil }

func endWithParent(*exec.Cmd) {}

// IsOwnConnection reports that this system does not tell the user of a connection, so that every client needs the password.
func IsOwnConnection(_, _ netip.AddrPort) bool { return false }

// hidesEnvironments reports that the kernel does not show the environment of the system's own
// programs, such as /bin/bash on macOS.
const hidesEnvironments = true
