//go:build !otheros

package proc

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// HideMemory hides the environment and the memory of this process, which have the keys of the providers, from the user's other
// processes.
func HideMemory() error { return unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) }

// endWithParent makes a program get SIGTERM if the thread that starts it is killed.
func endWithParent(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: unix.SIGTERM} }

// IsOwnConnection reports whether the user of this process has opened a connection to a server on this machine.
func IsOwnConnection(client, server netip.AddrPort) bool {
	// A socket of IPv6 can connect to an address of IPv4, as those of Java do.
	mapped := func(a netip.AddrPort) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom16(a.Addr().As16()), a.Port())
	}
	hasSocket := func(path string, local, remote netip.AddrPort) bool {
		table, _ := os.ReadFile(path) // Without the table, the client needs the password.
		owner, found := ownerOfSocket(string(table), local, remote)
		return found && owner == os.Geteuid()
	}
	return hasSocket("/proc/net/tcp", client, server) || hasSocket("/proc/net/tcp6", mapped(client), mapped(server))
}

// ownerOfSocket finds the user of an open connection in a table of /proc/net. The kernel lists a socket that its process has closed
// without an inode, and as one of root.
func ownerOfSocket(table string, local, remote netip.AddrPort) (uid int, found bool) {
	const established, uidField, inodeField = "01", 7, 9
	wanted := socketAddress(local) + " " + socketAddress(remote) + " " + established
	for line := range strings.Lines(table) {
		if !strings.Contains(line, ": "+wanted) {
			continue
		}
		if fields := strings.Fields(line); len(fields) > inodeField && fields[inodeField] != "0" {
			uid, err := strconv.Atoi(fields[uidField])
			return uid, err == nil
		}
	}
	return 0, false
}

// socketAddress formats an address as /proc/net does: in words of 32 bits, each in the byte order of the machine.
func socketAddress(a netip.AddrPort) string {
	var text strings.Builder
	for word := range slices.Chunk(a.Addr().AsSlice(), 4) {
		fmt.Fprintf(&text, "%08X", binary.NativeEndian.Uint32(word))
	}
	return fmt.Sprintf("%s:%04X", text.String(), a.Port())
}

const hidesEnvironments = false
