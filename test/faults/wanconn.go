package faults

import (
	"bytes"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	// bufferBytes is how far a writer may be ahead of its reader.
	bufferBytes = 512 << 10
	// A sender repeats a lost packet after these pauses, as Linux does, and then gives up.
	firstRepeat = 200 * time.Millisecond
	lastRepeat  = 2 * time.Minute
)

// pipe is one direction of a connection.
type pipe struct {
	wan      *WAN
	from, to netip.AddrPort

	mu              sync.Mutex
	changed         *sync.Cond
	unsent          [][]byte // nil ends the data
	sent            []segment
	buffered        int
	isSending       bool
	writerClosed    bool
	readerClosed    bool
	isReset         bool // a packet has reached the closed reader, or the sender has given up
	readBy, writeBy time.Time
}

type segment struct {
	data    []byte
	arrives time.Time
}

func newPipe(w *WAN, from, to netip.AddrPort) *pipe {
	p := &pipe{wan: w, from: from, to: to}
	p.changed = sync.NewCond(&p.mu)
	return p
}

func (p *pipe) packetSize() int {
	if p.to.Addr().IsLoopback() {
		return 64 << 10
	}
	return packetBytes
}

func (p *pipe) change(apply func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	apply()
	p.changed.Broadcast()
}

// waitLocked returns after a change, or at the first of the times that are not zero.
func (p *pipe) waitLocked(times ...time.Time) {
	times = slices.DeleteFunc(times, time.Time.IsZero)
	if len(times) > 0 {
		first := slices.MinFunc(times, time.Time.Compare)
		defer time.AfterFunc(time.Until(first), func() { p.change(func() {}) }).Stop()
	}
	p.changed.Wait()
}

func hasCome(t time.Time) bool { return !t.IsZero() && time.Until(t) <= 0 }

func (p *pipe) queueLocked(data []byte) {
	p.unsent = append(p.unsent, data)
	p.buffered += len(data)
	if !p.isSending {
		p.isSending = true
		go p.sendAll()
	}
}

// sendAll sends one packet at a time, so that the connections of a link take turns.
func (p *pipe) sendAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.unsent) > 0 && !p.isReset {
		data := p.unsent[0]
		p.unsent = p.unsent[1:]
		p.mu.Unlock()
		arrives, ok := p.transmit(len(data))
		p.mu.Lock()
		if ok {
			p.sent = append(p.sent, segment{data, arrives})
		}
		p.isReset = !ok || p.readerClosed
		p.changed.Broadcast()
	}
	p.isSending = false
}

func (p *pipe) transmit(size int) (arrives time.Time, ok bool) {
	for pause := firstRepeat; pause < lastRepeat; pause *= 2 {
		packet := p.wan.send(p.from.Addr(), p.to.Addr(), size)
		if packet.isCut {
			time.Sleep(pause)
			continue
		}
		time.Sleep(packet.queued)
		if packet.isLost {
			return time.Now().Add(firstRepeat + 3*packet.travels), true
		}
		return time.Now().Add(packet.travels), true
	}
	return time.Time{}, false
}

// wanConn is one end of a connection.
type wanConn struct{ in, out *pipe }

func (c *wanConn) Read(b []byte) (int, error) {
	p := c.in
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		var next segment
		if len(p.sent) > 0 {
			next = p.sent[0]
		}
		switch {
		case p.readerClosed:
			return 0, net.ErrClosed
		case p.isReset:
			return 0, &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET}
		case hasCome(p.readBy):
			return 0, os.ErrDeadlineExceeded
		case !hasCome(next.arrives):
			p.waitLocked(p.readBy, next.arrives)
			continue
		case next.data == nil:
			return 0, io.EOF
		}
		n := copy(b, next.data)
		p.sent[0].data = next.data[n:]
		if n == len(next.data) {
			p.sent = p.sent[1:]
		}
		p.buffered -= n
		p.changed.Broadcast()
		return n, nil
	}
}

func (c *wanConn) Write(b []byte) (written int, err error) {
	p := c.out
	p.mu.Lock()
	defer p.mu.Unlock()
	for written < len(b) {
		switch {
		case p.writerClosed:
			return written, net.ErrClosed
		case p.isReset, p.readerClosed && p.buffered >= bufferBytes:
			return written, &net.OpError{Op: "write", Net: "tcp", Err: syscall.EPIPE}
		case hasCome(p.writeBy):
			return written, os.ErrDeadlineExceeded
		case p.buffered >= bufferBytes:
			p.waitLocked(p.writeBy)
		default:
			end := min(written+p.packetSize(), len(b))
			p.queueLocked(bytes.Clone(b[written:end]))
			written = end
		}
	}
	return written, nil
}

// Close still sends what was written, as a kernel does.
func (c *wanConn) Close() error {
	c.in.change(func() { c.in.readerClosed = true })
	c.out.change(func() {
		if !c.out.writerClosed {
			c.out.writerClosed = true
			c.out.queueLocked(nil)
		}
	})
	return nil
}

func (c *wanConn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.out.from) }
func (c *wanConn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.out.to) }

func (c *wanConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *wanConn) SetReadDeadline(t time.Time) error {
	c.in.change(func() { c.in.readBy = t })
	return nil
}

func (c *wanConn) SetWriteDeadline(t time.Time) error {
	c.out.change(func() { c.out.writeBy = t })
	return nil
}
