package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
)

// ErrAddressInUse is wrapped by Open when a listener's port is taken.
var ErrAddressInUse = errors.New("the address is in use by another process")

// Listen opens a listener. Its error names the purpose of the listener.
func Listen(ctx context.Context, network Network, what, addr string) (net.Listener, error) {
	l, err := network.Listen(ctx, addr)
	if err != nil {
		return nil, ListenError(what, addr, err)
	}
	return l, nil
}

// ListenError describes why a listener cannot be opened.
func ListenError(what, addr string, err error) error {
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%s address %s: %w", what, addr, ErrAddressInUse)
	}
	return fmt.Errorf("%s address %s: %w", what, addr, err)
}

// Advertised returns the address at which others reach a listener: the parts that the option
// contains, and otherwise those of the listener.
func Advertised(option string, bound net.Addr) (string, error) {
	host, port, err := net.SplitHostPort(bound.String())
	if err != nil {
		return "", err
	}
	if option != "" {
		h, p, err := SplitHostPort(option)
		if err != nil {
			return "", err
		}
		if p != "" {
			port = p
		}
		return net.JoinHostPort(h, port), nil
	}
	ip, err := netip.ParseAddr(host)
	if err != nil || !ip.IsUnspecified() {
		return bound.String(), nil
	}
	addrs, err := candidates()
	if err != nil {
		return "", fmt.Errorf("no address to advertise for %s: %w", bound, err)
	}
	return net.JoinHostPort(reachable(addrs).String(), port), nil
}
