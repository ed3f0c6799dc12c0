//go:build !linux || otheros

package readloop

import "net"

type socket struct{}

func (*Loop) runSocket(Handler) bool { return false }

func (*socket) send([]byte) int { return 0 }

// Direct returns c. Only Linux has the cheaper reads and writes.
func Direct(c net.Conn) net.Conn { return c }
