//go:build !otheros

package readloop

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"unsafe"
)

// maxDirect bounds the bytes of one system call that the scheduler does not know of, because a garbage collection waits for it.
const maxDirect = 64 << 10

// Direct returns c with reads and small writes that do not tell the scheduler, as those of a Loop. In a process that is mostly idle, each
// ordinary system call wakes the monitor thread of the runtime, which costs more than the call. Direct returns c itself unless it is a
// plain socket.
func Direct(c net.Conn) net.Conn {
	sc, ok := c.(syscall.Conn)
	if !ok || raceDetector { // The race detector orders goroutines by syscall.Read and syscall.Write
		return c
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return c
	}
	return &directConn{c, raw}
}

type directConn struct {
	net.Conn
	raw syscall.RawConn
}

// Read implements net.Conn.
func (c *directConn) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	var n uintptr
	var errno syscall.Errno
	err := c.raw.Read(func(fd uintptr) bool {
		for errno = syscall.EINTR; errno == syscall.EINTR; {
			n, _, errno = syscall.RawSyscall(syscall.SYS_READ, fd, uintptr(unsafe.Pointer(&p[0])), uintptr(min(len(p), maxDirect)))
		}
		return errno != syscall.EAGAIN
	})
	switch {
	case err != nil:
		err = errors.Unwrap(err) // without the operation "raw-read": net/http looks for "read"
	case errno != 0:
		err = os.NewSyscallError("read", errno)
	case n == 0:
		return 0, io.EOF
	default:
		return int(n), nil
	}
	return 0, &net.OpError{Op: "read", Net: c.LocalAddr().Network(), Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

// Write implements net.Conn, except that concurrent writes may interleave.
func (c *directConn) Write(p []byte) (sent int, err error) {
	if len(p) <= maxDirect {
		_ = c.raw.Write(func(fd uintptr) bool { // the write of the rest fails, too
			sent = send(fd, p)
			return true
		})
	}
	if sent == len(p) {
		return sent, nil
	}
	n, err := c.Conn.Write(p[sent:])
	return sent + n, err
}

// CloseWrite closes the sending half. net/http does so before it closes a connection with unread bytes.
func (c *directConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// SyscallConn implements syscall.Conn.
func (c *directConn) SyscallConn() (syscall.RawConn, error) { return c.raw, nil }
