//go:build !otheros

package readloop

import (
	"encoding/binary"
	"syscall"
	"unsafe"
)

// tcpInq is TCP_INQ of Linux 4.18: with it, recvmsg also returns how many bytes are left to read, and at least 1 at the end of
// the stream.
const tcpInq = 36

// leftBytes is the size of the control message with the bytes left.
const leftBytes = 4

// runSocket is Run for a plain socket. It returns false for any other connection, such as one with TLS.
//
// The connection stays inside one RawConn.Read for all its requests, because each call of it forgets what the runtime's poller
// has reported so far.
func (l *Loop) runSocket(h Handler) bool {
	sc, ok := l.conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpInq, 1) }) // see receive
	s := &socket{handler: h, space: h.Buffer()}
	drain := func(fd uintptr) bool {
		l.socket, s.fd = s, fd
		ended := s.drain()
		l.socket = nil // the descriptor is valid only here
		return ended
	}
	for s.space != nil {
		if raw.Read(drain) == nil || !h.Retry() {
			break
		}
	}
	return true
}

// socket keeps the arguments of recvmsg between calls. syscall.Recvmsg would also ask for the address of the sender.
//
// Its system calls never wait, so they do not tell the scheduler, which would pass the processor to another thread during a write.
type socket struct {
	fd      uintptr
	handler Handler
	space   []byte
	msg     syscall.Msghdr
	iov     syscall.Iovec
	control [32]byte
	replied bool // whether the handler has called Send since the last read
}

// drain reads until nothing is left, because the poller is edge-triggered: it reports what arrives after a read, not what the
// read left behind. It returns false to wait for the poller.
//
// A reset that arrives together with the last bytes has no report of its own, and TCP_INQ does not show it. Only a write or another
// read finds it. So drain reads again if the handler has not replied, for example because a request is still incomplete.
func (s *socket) drain() (ended bool) {
	for {
		n, more, errno := s.receive()
		s.replied = false
		switch {
		case errno == syscall.EINTR:
			continue
		case errno == syscall.EAGAIN:
			return false
		case errno != 0 || n == 0 || !s.handler.Received(n):
			return true
		}
		if s.space = s.handler.Buffer(); s.space == nil || !more && s.replied {
			return s.space == nil
		}
	}
}

// receive reads once and reports whether there is more to read: bytes, or the end of the stream. A client that closes its half
// together with its request causes a single report by the poller, so the end has to be noticed here.
func (s *socket) receive() (n int, more bool, errno syscall.Errno) {
	s.iov.Base = &s.space[0]
	s.iov.SetLen(len(s.space))
	s.msg.Iov, s.msg.Iovlen = &s.iov, 1
	s.msg.Control = &s.control[0]
	s.msg.SetControllen(len(s.control))
	read, _, errno := syscall.RawSyscall(syscall.SYS_RECVMSG, s.fd, uintptr(unsafe.Pointer(&s.msg)), 0)
	if errno != 0 {
		return 0, true, errno
	}
	if raceDetector { // The race detector orders goroutines by syscall.Read, but not by recvmsg
		_, _ = syscall.Read(int(s.fd), nil)
	}
	if int(s.msg.Controllen) < syscall.CmsgSpace(leftBytes) {
		return int(read), true, 0 // an older kernel, or not TCP: read again to find out
	}
	return int(read), binary.NativeEndian.Uint32(s.control[syscall.CmsgLen(0):]) > 0, 0
}

// send writes what the socket accepts at once. It leaves errors to the write of the rest.
func (s *socket) send(p []byte) int {
	s.replied = true
	return send(s.fd, p)
}

func send(fd uintptr, p []byte) int {
	if raceDetector { // The race detector orders goroutines by syscall.Write
		return 0
	}
	sent, _, errno := syscall.RawSyscall6(syscall.SYS_SENDTO, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)),
		syscall.MSG_NOSIGNAL, 0, 0)
	if errno != 0 {
		return 0
	}
	return int(sent)
}
