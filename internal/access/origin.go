package access

import "strings"

// Origin is where a call comes from. It decides the rights of a caller as long as no key exists.
type Origin uint8

// The origins.
const (
	Remote    Origin = iota // another machine
	OtherUser               // this machine, and a user other than the node's user and root
	Local                   // this machine, and the node's user or root; any user if the system names none
)

// OtherUserAddr is the address of a client with the origin OtherUser. It is a net.Addr.
//
// The origin is a part of the address, because all protocols pass the address on, and so does an edge
// node. Code that expects an ordinary address takes such a client for a remote one, which gains no right.
type OtherUserAddr struct{ HostPort string }

const otherUserSuffix = " (another user)"

// Network implements net.Addr.
func (OtherUserAddr) Network() string { return "tcp" }

// String implements net.Addr.
func (a OtherUserAddr) String() string { return a.HostPort + otherUserSuffix }

// ParseOtherUserAddr is the reverse of OtherUserAddr.String.
func ParseOtherUserAddr(text string) (a OtherUserAddr, ok bool) {
	a.HostPort, ok = strings.CutSuffix(text, otherUserSuffix)
	return a, ok
}
