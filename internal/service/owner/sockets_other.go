//go:build !linux || otheros

package owner

import (
	"net"
	"net/netip"
)

// OfOtherEnd is known on Linux alone.
func OfOtherEnd(net.Conn, bool) (uid int, known bool) { return 0, false }

// ofSender is known on Linux alone.
func ofSender(netip.AddrPort) (uid int, known bool) { return 0, false }
