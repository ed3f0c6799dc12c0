package proxy

import (
	"bufio"
	"context"
	"io"
	"net"
	"sync"
)

// relay copies bytes between two connections until both directions have ended, or ctx has. It closes both connections.
func relay(ctx context.Context, a, b net.Conn) {
	closeBoth := func() {
		_ = a.Close() // Either may be closed already.
		_ = b.Close()
	}
	defer closeBoth()
	stop := context.AfterFunc(ctx, closeBoth)
	defer stop()
	copyTo := func(to, from net.Conn) {
		_, err := io.Copy(to, from) // Between two TCP connections on Linux, the bytes stay in the kernel.
		if err != nil || closeWrite(to) != nil {
			closeBoth()
		}
	}
	var other sync.WaitGroup
	other.Go(func() { copyTo(a, b) })
	copyTo(b, a)
	other.Wait()
}

// closeWrite passes on the end of one direction. The other direction stays open, because the answer may still be on its way.
func closeWrite(conn net.Conn) error {
	if half, ok := conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return conn.Close()
}

// withBuffered returns a connection that first yields the bytes which reader has taken from conn in advance.
func withBuffered(conn net.Conn, reader *bufio.Reader) net.Conn {
	if reader.Buffered() == 0 {
		return conn
	}
	return &bufferedConn{Conn: conn, reader: io.MultiReader(io.LimitReader(reader, int64(reader.Buffered())), conn)}
}

type bufferedConn struct {
	net.Conn
	reader io.Reader
}

func (c *bufferedConn) Read(p []byte) (int, error) { return c.reader.Read(p) }

func (c *bufferedConn) CloseWrite() error { return closeWrite(c.Conn) }
