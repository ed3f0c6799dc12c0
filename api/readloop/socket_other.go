//go:build !linux

package readloop

import "net"

func runSocket(net.Conn, Handler) bool { return false }
