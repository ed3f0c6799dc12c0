//go:build !otheros

package owner

import (
	"encoding/binary"
	"net/netip"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// The structures of sock_diag(7).
type (
	diagID struct {
		localPort, remotePort [2]byte // big endian
		local, remote         [16]byte
		_                     uint32
		cookie                uint64
	}
	diagRequest struct {
		header           unix.NlMsghdr
		family, protocol uint8
		_                [6]byte
		id               diagID
	}
	diagResponse struct {
		Header     unix.NlMsghdr
		_, State   uint8
		_          [62]byte
		UID, Inode uint32
	}
)

const (
	noCookie  = 1<<64 - 1
	tcpListen = 10
)

// hasSockDiag reports that the kernel has described a socket before.
var hasSockDiag atomic.Bool

// lookUpSocket asks the kernel for the user of one TCP socket; a remote port of 0 selects a listener. Unlike a search in the
// table of all sockets, it takes constant time. It finds nothing if the kernel or a sandbox does not offer sock_diag.
func lookUpSocket(local, remote netip.AddrPort) (uid int, found bool) {
	q := diagRequest{family: unix.AF_INET6, protocol: unix.IPPROTO_TCP, id: diagID{cookie: noCookie}}
	if local.Addr().Is4() {
		q.family = unix.AF_INET
	}
	q.header = unix.NlMsghdr{Len: uint32(binary.Size(q)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	binary.BigEndian.PutUint16(q.id.localPort[:], local.Port())
	binary.BigEndian.PutUint16(q.id.remotePort[:], remote.Port())
	copy(q.id.local[:], local.Addr().AsSlice())
	copy(q.id.remote[:], remote.Addr().AsSlice())
	r, err := q.send()
	if err != nil || r.Header.Type != unix.SOCK_DIAG_BY_FAMILY {
		return 0, false
	}
	hasSockDiag.Store(true)
	// The kernel returns the listener if no connection matches, and user 0 for a socket that no process has open.
	return int(r.UID), r.Inode != 0 && (r.State == tcpListen) == (remote.Port() == 0)
}

func (q diagRequest) send() (r diagResponse, err error) {
	message, err := binary.Append(nil, binary.NativeEndian, q)
	if err != nil {
		return r, err
	}
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return r, err
	}
	defer func() { _ = unix.Close(fd) }()
	if _, err := unix.Write(fd, message); err != nil {
		return r, err
	}
	var buf [256]byte
	n, err := unix.Read(fd, buf[:]) // the kernel has responded during the write
	if err != nil {
		return r, err
	}
	_, err = binary.Decode(buf[:n], binary.NativeEndian, &r)
	return r, err
}
