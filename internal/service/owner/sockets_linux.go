//go:build !otheros

package owner

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"io"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
)

// socketTables are where the kernel lists the TCP sockets of this network
// namespace, with the user of each.
var socketTables = []string{"/proc/self/net/tcp", "/proc/self/net/tcp6"}

// OfOtherEnd finds the user of the process at the other end of a connection
// within this machine. accepted reports that the other end is the client.
func OfOtherEnd(c net.Conn, accepted bool) (uid int, known bool) {
	local, err := netip.ParseAddrPort(c.LocalAddr().String())
	remote, err2 := netip.ParseAddrPort(c.RemoteAddr().String())
	if err != nil || err2 != nil || !remote.Addr().Unmap().IsLoopback() {
		return 0, false
	}
	local, remote = unmapped(local), unmapped(remote)
	if uid, known = lookUpSocket(remote, local); !known && !accepted { // the server may not have accepted the connection yet
		uid, known = lookUpSocket(remote, netip.AddrPort{})
	}
	if known || hasSockDiag.Load() { // a search for each closed connection would let the backlog of a listener grow
		return uid, known
	}
	return searchTables(remote, local, accepted)
}

// searchTables finds the user of a socket in the lists of all sockets, which takes milliseconds.
func searchTables(local, remote netip.AddrPort, accepted bool) (uid int, known bool) {
	listening := -1
	for _, path := range socketTables {
		f, err := os.Open(path)
		if err != nil {
			continue
		}
		uid, known, listener := findSocket(f, local, remote)
		_ = f.Close()
		if known {
			return uid, true
		}
		if listener >= 0 && !accepted {
			listening = listener
		}
	}
	return listening, listening >= 0
}

func unmapped(a netip.AddrPort) netip.AddrPort { return netip.AddrPortFrom(a.Addr().Unmap(), a.Port()) }

// stateListen is TCP_LISTEN of the kernel.
const stateListen = "0A"

// findSocket looks for the socket with the given ends. A server has not yet
// accepted every connection that its clients see as open; until then the kernel
// reports no user for it, and the user of the listener counts (listener, -1 = there
// is none).
func findSocket(table io.Reader, local, remote netip.AddrPort) (uid int, known bool, listener int) {
	listener = -1
	lines := bufio.NewScanner(table)
	lines.Scan() // the headings
	for lines.Scan() {
		// sl local_address rem_address st tx:rx tr:when retrnsmt uid timeout inode …
		f := strings.Fields(lines.Text())
		if len(f) < 10 {
			continue
		}
		at, ok := parseSocketAddr(f[1])
		if !ok || at.Port() != local.Port() {
			continue
		}
		user, err := strconv.Atoi(f[7])
		if err != nil {
			continue
		}
		if f[3] == stateListen {
			if at.Addr() == local.Addr() || listener < 0 && at.Addr().IsUnspecified() {
				listener = user
			}
			continue
		}
		if to, ok := parseSocketAddr(f[2]); ok && at == local && to == remote && f[9] != "0" {
			return user, true, listener
		}
	}
	return 0, false, listener
}

// parseSocketAddr reads 0100007F:1F90, in which each group of four bytes has the
// byte order of the machine.
func parseSocketAddr(text string) (netip.AddrPort, bool) {
	host, port, _ := strings.Cut(text, ":")
	b, err := hex.DecodeString(host)
	n, err2 := strconv.ParseUint(port, 16, 16)
	if err != nil || err2 != nil || len(b)%4 != 0 {
		return netip.AddrPort{}, false
	}
	for i := 0; i < len(b); i += 4 {
		binary.NativeEndian.PutUint32(b[i:], binary.BigEndian.Uint32(b[i:]))
	}
	ip, ok := netip.AddrFromSlice(b)
	return netip.AddrPortFrom(ip.Unmap(), uint16(n)), ok
}

// ofSender finds the user of the UDP socket with the address.
func ofSender(addr netip.AddrPort) (uid int, known bool) {
	addr = unmapped(addr)
	for _, path := range []string{"/proc/self/net/udp", "/proc/self/net/udp6"} {
		f, err := os.Open(path)
		if err != nil {
			continue
		}
		user, exact := findSender(f, addr)
		_ = f.Close()
		if exact {
			return user, true
		}
		if user >= 0 {
			uid, known = user, true
		}
	}
	return uid, known
}

// findSender prefers the socket with exactly this address (exact) to one with all
// addresses of the machine; -1 = neither exists.
func findSender(table io.Reader, addr netip.AddrPort) (uid int, exact bool) {
	uid = -1
	lines := bufio.NewScanner(table)
	lines.Scan() // the headings
	for lines.Scan() {
		f := strings.Fields(lines.Text())
		if len(f) < 10 {
			continue
		}
		at, ok := parseSocketAddr(f[1])
		user, err := strconv.Atoi(f[7])
		if !ok || err != nil || at.Port() != addr.Port() {
			continue
		}
		if at == addr {
			return user, true
		}
		if at.Addr().IsUnspecified() {
			uid = user
		}
	}
	return uid, false
}
