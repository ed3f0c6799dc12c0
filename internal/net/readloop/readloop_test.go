package readloop

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

// echo returns what it receives, in reads of a few bytes.
type echo struct {
	net.Conn
	loop    Loop
	space   [7]byte
	retries int
}

func (e *echo) Buffer() []byte { return e.space[:] }

func (e *echo) Received(n int) bool {
	return e.loop.Send(e.space[:n]) == nil
}

func (e *echo) Retry() bool {
	e.retries--
	return e.retries >= 0 && e.SetReadDeadline(time.Time{}) == nil
}

// onEach runs a test with a plain socket, and with an ordinary and a direct one that are hidden as TLS hides them.
func onEach(t *testing.T, test func(t *testing.T, client *net.TCPConn, server net.Conn)) {
	t.Helper()
	for _, wrap := range []func(net.Conn) net.Conn{
		func(c net.Conn) net.Conn { return c },
		func(c net.Conn) net.Conn { return struct{ net.Conn }{c} },
		func(c net.Conn) net.Conn { return struct{ net.Conn }{Direct(c)} },
	} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		client, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		server, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		_ = client.SetDeadline(time.Now().Add(time.Minute))
		test(t, client.(*net.TCPConn), wrap(server))
		_, _ = client.Close(), l.Close()
	}
}

func serve(e *echo) {
	e.loop.Run(e.Conn, e)
	_ = e.Close()
}

func TestRunReadsEverythingAndNoticesTheEnd(t *testing.T) {
	onEach(t, func(t *testing.T, client *net.TCPConn, server net.Conn) {
		go serve(&echo{Conn: server})
		for size := 1; size < 40; size++ {
			sent, got := bytes.Repeat([]byte{byte(size)}, size), make([]byte, size)
			_, _ = client.Write(sent)
			if _, err := io.ReadFull(client, got); err != nil || !bytes.Equal(got, sent) {
				t.Fatalf("%d bytes: got %v, %v", size, got, err)
			}
		}
		_, _ = client.Write([]byte("end"))
		_ = client.CloseWrite()
		if rest, err := io.ReadAll(client); err != nil || string(rest) != "end" {
			t.Errorf("got %q, %v", rest, err)
		}
	})
}

// silent never answers, like a server that has received only a part of a request.
type silent struct {
	space    [16]byte
	timedOut bool
	deadline time.Time
}

func (s *silent) Buffer() []byte  { return s.space[:] }
func (*silent) Received(int) bool { return true }

func (s *silent) Retry() bool {
	s.timedOut = !time.Now().Before(s.deadline)
	return false
}

// awaitReport calls cause, and returns when the poller has reported the server's socket as readable. That report is then used up.
func awaitReport(t *testing.T, server net.Conn, cause func()) {
	t.Helper()
	socket, isPlain := server.(syscall.Conn)
	if !isPlain {
		cause()
		return
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	caused := false
	err = raw.Read(func(uintptr) (done bool) {
		if caused {
			return true
		}
		cause()
		caused = true
		return false
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestRunNoticesAResetThatArrivesWithTheLastBytes(t *testing.T) {
	for range 20 { // Sometimes, the poller reports the bytes and the reset separately.
		onEach(t, func(t *testing.T, client *net.TCPConn, server net.Conn) {
			defer func() { _ = server.Close() }()
			h := &silent{deadline: time.Now().Add(20 * time.Second)}
			_ = server.SetReadDeadline(h.deadline)
			awaitReport(t, server, func() {
				_, _ = client.Write([]byte("part"))
				_, _ = client.SetLinger(0), client.Close()
			})
			new(Loop).Run(server, h)
			if h.timedOut {
				t.Fatal("the loop has waited for its deadline")
			}
		})
	}
}

func TestADeadlineEndsTheLoopUnlessTheHandlerRetries(t *testing.T) {
	for retries, want := range []string{"", "late"} {
		onEach(t, func(t *testing.T, client *net.TCPConn, server net.Conn) {
			_, _ = client.Write([]byte("late"))
			_ = client.CloseWrite()
			_ = server.SetReadDeadline(time.Unix(1, 0))
			go serve(&echo{Conn: server, retries: retries})
			if got, _ := io.ReadAll(client); string(got) != want {
				t.Errorf("with %d retries: got %q, want %q", retries, got, want)
			}
		})
	}
}

func TestWritesThatFillTheSocketArriveCompletely(t *testing.T) {
	onEach(t, func(t *testing.T, client *net.TCPConn, server net.Conn) {
		sent := bytes.Repeat([]byte("0123456789a"), 2<<20)
		go func() {
			defer func() { _ = server.Close() }()
			for rest, size := sent, 1; len(rest) > 0; size = size*7%100_003 + 1 {
				n, err := server.Write(rest[:min(size, len(rest))])
				rest = rest[n:]
				if err != nil {
					return
				}
			}
		}()
		if got, err := io.ReadAll(client); err != nil || !bytes.Equal(got, sent) {
			t.Errorf("got %d of %d bytes, %v", len(got), len(sent), err)
		}
	})
}

func TestReadsNameWhyTheyFail(t *testing.T) {
	onEach(t, func(t *testing.T, client *net.TCPConn, server net.Conn) {
		expect := func(want error) {
			t.Helper()
			var op *net.OpError
			if _, err := server.Read(make([]byte, 1)); !errors.Is(err, want) || !errors.As(err, &op) || op.Op != "read" {
				t.Errorf("got %v, want %v", err, want)
			}
		}
		_ = server.SetDeadline(time.Unix(1, 0))
		expect(os.ErrDeadlineExceeded)
		_, _, _ = server.SetDeadline(time.Time{}), client.SetLinger(0), client.Close()
		expect(syscall.ECONNRESET)
		_ = server.Close()
		expect(net.ErrClosed)
		if _, err := server.Write([]byte("late")); !errors.Is(err, net.ErrClosed) {
			t.Errorf("a write after Close returned %v", err)
		}
	})
}
