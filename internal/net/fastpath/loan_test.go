package fastpath

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func get(path string, fields ...string) string {
	return "GET " + path + " HTTP/1.1\r\nHost: x\r\n" + strings.Join(fields, "") + "\r\n"
}

func TestAConnectionReturnsAfterAnyPlainRequest(t *testing.T) {
	long := strings.Repeat("x", 2*maxBody)
	eachWay(t, Options{}, func(_ *testing.T, s *site) {
		c := s.dial()
		for _, general := range []struct{ text, body string }{
			{get("/general"), ""},
			{get("/general", "Cookie: "+strings.Repeat("c", 3*maxHead)+"\r\n"), ""},
			{post("/general", "1"), "1"},
			{post("/general", "1") + "\r\n", "1"},
			{post("/fast", long), long},
			{"POST /fast HTTP/1.1\r\nHost: x\r\nIdempotency-Key: k\r\nContent-Length: 1\r\n\r\n1", "1"},
		} {
			for range 2 {
				c.send(general.text)
				c.expect("general", general.body)
			}
			c.send(post("/fast", "2"))
			c.expect("fast", "2")
		}
	})
}

// The end of these requests is for net/http alone to find.
func TestAConnectionStaysWithNetHTTPAfterAnUnusualRequest(t *testing.T) {
	eachWay(t, Options{}, func(_ *testing.T, s *site) {
		for _, text := range []string{
			"POST /general HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n1\r\n0\r\n\r\n",
			"POST /general HTTP/1.1\nHost: x\nContent-Length: 1\n\n1",
			"POST /general HTTP/1.1\r\nHost: x\r\nContent-Length:\r\n 1\r\n\r\n1",
			"POST /general HTTP/1.0\r\nConnection: keep-alive\r\nContent-Length: 1\r\n\r\n1",
		} {
			c := s.dial()
			c.send(text + post("/fast", "2"))
			c.expect("general", "1")
			c.expect("general", "2")
		}
	})
}

// Requests for both paths, pipelined and split anywhere: each gets its own response, in order and on its path.
func TestAMixedStreamCutAnywhere(t *testing.T) {
	eachWay(t, Options{}, func(_ *testing.T, s *site) {
		rng := rand.New(rand.NewPCG(3, 4))
		for _, longestWrite := range []int{3, 200, 100_000} {
			var stream strings.Builder
			var paths, bodies []string
			for i := range 200 {
				path := []string{"fast", "general"}[rng.IntN(2)]
				body := strconv.Itoa(i) + strings.Repeat("x", rng.IntN(min(longestWrite, 20_000))*rng.IntN(2))
				text := post("/"+path, body)
				if path == "general" && rng.IntN(2) == 0 {
					text, body = get("/general"), ""
				}
				stream.WriteString(text)
				paths = append(paths, path)
				bodies = append(bodies, body)
			}
			c := s.dial()
			sent := make(chan struct{})
			go func() {
				defer close(sent)
				for rest := stream.String(); rest != ""; {
					n := min(len(rest), 1+rng.IntN(longestWrite))
					c.send(rest[:n])
					rest = rest[n:]
				}
			}()
			for i := range paths {
				c.expect(paths[i], bodies[i])
			}
			<-sent
		}
	})
}

// A handler that takes the connection over gets all bytes after its request, also the one that net/http has peeked at.
func TestAnUpgradedConnectionLosesNoBytes(t *testing.T) {
	ours, theirs := net.Pipe()
	defer func() { _ = ours.Close() }()
	request := get("/upgrade")
	l := &loan{Conn: ours, unread: []byte(request + "abc")}
	go func() {
		_, _ = io.WriteString(theirs, "def")
		_ = theirs.Close()
	}()
	space := make([]byte, 4096)
	if n, err := l.Read(space); err != nil || string(space[:n]) != request {
		t.Fatalf("read %q, %v; want the request alone", space[:n], err)
	}
	n, _ := l.Read(space[:1])
	rest, err := io.ReadAll(l)
	if got := string(space[:n]) + string(rest); err != nil || got != "abcdef" {
		t.Errorf("read %q, %v after the request", got, err)
	}
}

// If framing finds the end of a request that net/http accepts, net/http finds the same end.
func FuzzFraming(f *testing.F) {
	f.Add([]byte(post("/a", "{}")+"GET"), uint8(7))
	f.Add([]byte(get("/a", "X: y\r\n", "content-LENGTH:  003 \r\n")+"abcd"), uint8(1))
	f.Add([]byte(get("/a", "X: y\r\n", " Content-Length: 3\r\n")+"abcd"), uint8(200))
	f.Add([]byte(get("/a", "Content-Length: 3\r\n", "Transfer-Encoding: chunked\r\n")+"0\r\n\r\n"), uint8(200))
	f.Fuzz(func(t *testing.T, b []byte, step uint8) {
		var request framing
		size := 0
		for size < len(b) && request.part != afterEnd {
			size += request.take(b[size:min(len(b), size+int(step)+1)])
		}
		rest := bytes.NewReader(b)
		r := bufio.NewReader(rest)
		std, err := http.ReadRequest(r)
		if request.part != afterEnd || err != nil {
			return
		}
		if _, err := io.ReadAll(std.Body); err != nil {
			t.Fatalf("net/http cannot read the body: %v", err)
		}
		if want := len(b) - r.Buffered() - rest.Len(); size != want {
			t.Fatalf("the request has %d bytes, for net/http %d", size, want)
		}
	})
}

// lentAndBack returns a connection that net/http has had, and on which the fast path runs again.
func lentAndBack(s *site) *client {
	c := s.dial()
	c.send(post("/general", "1"))
	c.expect("general", "1")
	<-s.idle // net/http no longer peeks
	c.send(post("/fast", "2"))
	c.expect("fast", "2")
	return c
}

func TestChangingPathsStartsNoGoroutines(t *testing.T) {
	eachWay(t, Options{}, func(t *testing.T, s *site) {
		c := lentAndBack(s)
		for range 10 {
			c.send(post("/general", "3"))
			c.expect("general", "3")
			<-s.idle
		}
		if n := s.accepted.Load(); n != 1 {
			t.Errorf("net/http has accepted the connection %d times, want once", n)
		}
	})
}

// net/http takes such a connection for an idle one, and closes it at once.
func TestAShutdownLetsAReturnedConnectionAnswer(t *testing.T) {
	eachWay(t, Options{}, func(t *testing.T, s *site) {
		c := lentAndBack(s)
		c.send(post("/fast/late", "3"))
		if err := s.http.Shutdown(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.expect("fast", "3")
		c.expectEnd()
	})
}

func TestAReturnedConnectionEndsIfItStallsAfterOneByte(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		defer func() { _ = ours.Close() }()
		go func() { _, _ = io.Copy(io.Discard, theirs) }()
		o := Options{Handler: echo{}, Now: time.Now, HeadTimeout: time.Second, WriteTimeout: time.Second}
		l := &loan{Conn: ours, server: &Server{opts: o, conns: map[*conn]struct{}{}}, unread: []byte(post("/fast", "1") + "X")}
		if err := l.serveFast(); err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(l); string(got) != "X" || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("net/http reads %q, %v; want X and a timeout", got, err)
		}
	})
}

func TestTheIdleTimeoutCountsFromTheLastRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 2 * time.Minute
		const pause = 20 * time.Second
		ours, theirs := net.Pipe()
		defer func() { _ = ours.Close() }()
		go func() { _, _ = io.Copy(io.Discard, theirs) }()
		time.AfterFunc(pause, func() { _, _ = io.WriteString(theirs, post("/fast", "2")) })
		o := Options{Handler: echo{}, Now: time.Now, HeadTimeout: time.Second, WriteTimeout: time.Second, IdleTimeout: timeout}
		l := &loan{Conn: ours, server: &Server{opts: o, conns: map[*conn]struct{}{}}, unread: []byte(post("/fast", "1"))}
		began := time.Now()
		err := l.serveFast()
		if idle := time.Since(began) - pause; idle < timeout || idle > timeout+time.Second {
			t.Errorf("the connection ended after %s without a request, want %s (%v)", idle, timeout, err)
		}
	})
}
