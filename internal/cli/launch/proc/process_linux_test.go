//go:build !otheros

package proc

import (
	"fmt"
	"net/netip"
	"testing"
)

func TestOwnerOfSocket(t *testing.T) {
	server := netip.MustParseAddrPort("127.0.0.1:80")
	client := func(port uint16) netip.AddrPort { return netip.AddrPortFrom(server.Addr(), port) }
	row := func(local, remote netip.AddrPort, state string, uid, inode int) string {
		return fmt.Sprintf("   0: %s %s %s 00000000:00000000 00:00000000 00000000 %5d 0 %d 1\n", socketAddress(local), socketAddress(remote), state, uid, inode)
	}
	table := row(server, client(1), "01", 1000, 7) + row(client(1), server, "01", 1001, 8) +
		row(client(2), server, "06", 0, 0) + row(client(3), server, "01", 0, 0)
	if uid, found := ownerOfSocket(table, client(1), server); uid != 1001 || !found {
		t.Errorf("the client belongs to %d (%v), want 1001, which is not the user of the server", uid, found)
	}
	for _, closed := range []uint16{2, 3, 4} {
		if uid, found := ownerOfSocket(table, client(closed), server); found {
			t.Errorf("the closed socket %d belongs to %d", closed, uid)
		}
	}
}
