package readloop

import (
	"bytes"
	"io"
	"net"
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

// onBoth runs a test with a plain socket, and with one that is hidden as TLS hides it.
func onBoth(t *testing.T, test func(t *testing.T, client *net.TCPConn, server net.Conn)) {
	t.Helper()
	for _, hidden := range []bool{false, true} {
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
		if hidden {
			server = struct{ net.Conn }{server}
		}
		_ = client.SetDeadline(time.Now().Add(time.Minute))
		test(t, client.(*net.TCPConn), server)
		_, _ = client.Close(), l.Close()
	}
}

func serve(e *echo) {
	e.loop.Run(e.Conn, e)
	_ = e.Close()
}

func TestRunReadsEverythingAndNoticesTheEnd(t *testing.T) {
	onBoth(t, func(t *testing.T, client *net.TCPConn, server net.Conn) {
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

func TestADeadlineEndsTheLoopUnlessTheHandlerRetries(t *testing.T) {
	for retries, want := range []string{"", "late"} {
		onBoth(t, func(t *testing.T, client *net.TCPConn, server net.Conn) {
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
