//go:build !linux

package launch

import (
	"net/netip"
	"os/exec"
)

// hideMemory and endWithParent do nothing on this system.
func hideMemory() error { return nil }

func endWithParent(*exec.Cmd) {}

// isOwnConnection reports that this system does not tell the user of a connection, so that every client needs the password.
func isOwnConnection(_, _ netip.AddrPort) bool { return false }
