//go:build !linux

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
