//go:build !linux

package readloop

type socket struct{}

func (*Loop) runSocket(Handler) bool { return false }

func (*socket) send([]byte) int { return 0 }
