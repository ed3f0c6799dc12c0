package network

import (
	"net"
	"net/netip"
)

// MaxAddress bounds an advertised address, as it travels in a gossip tag.
const MaxAddress = 128

// SplitHostPort is net.SplitHostPort with an optional port.
func SplitHostPort(addr string) (host, port string, err error) {
	if ip, err := netip.ParseAddr(addr); err == nil {
		return ip.String(), "", nil
	}
	if host, port, err = net.SplitHostPort(addr); err == nil {
		return host, port, nil
	}
	host, _, err2 := net.SplitHostPort(addr + ":0")
	if err2 != nil {
		return "", "", err
	}
	return host, "", nil
}

// IsLoopback reports whether other machines cannot reach a listener on host. A name other than
// localhost can resolve to any address.
func IsLoopback(host string) bool {
	if host == "localhost" {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback()
}
