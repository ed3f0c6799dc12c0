package fastpath

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// echo answers /fast with its body, and leaves /general to net/http.
type echo struct{}

func (echo) Answer(_ context.Context, req *Request, out []byte) ([]byte, bool) {
	if !strings.HasPrefix(string(req.Path), "/fast") {
		return out, false
	}
	if string(req.Path) == "/fast/panic" {
		panic("on purpose")
	}
	switch string(req.Path) {
	case "/fast/soon":
		req.Delay = soon
	case "/fast/late":
		req.Delay = time.Hour
	}
	end := ""
	if req.Closing {
		end = "Connection: close\r\n"
	}
	return fmt.Appendf(out, "HTTP/1.1 200 OK\r\nServed: fast\r\n%sContent-Length: %d\r\n\r\n%s", end, len(req.Body), req.Body), true
}

// soon is a short back-pressure delay.
const soon = 30 * time.Millisecond

// patience bounds waits that take moments on an idle machine.
const patience = 2 * time.Minute

type site struct {
	t    *testing.T
	fast *Server
	http *http.Server
	done chan struct{}

	accepted atomic.Int32  // by net/http
	idle     chan struct{} // signals that net/http has finished a request
}

func (s *site) follow(c net.Conn, state http.ConnState) {
	ConnState(c, state)
	if state == http.StateNew {
		s.accepted.Add(1)
	}
	if state == http.StateIdle {
		select {
		case s.idle <- struct{}{}:
		default:
		}
	}
}

// eachWay runs a test over connections whose file descriptor the fast path can
// see, and over others, such as those of TLS.
func eachWay(t *testing.T, o Options, fn func(t *testing.T, s *site)) {
	for name, wrap := range ways {
		t.Run(name, func(t *testing.T) { fn(t, newSite(t, o, wrap)) })
	}
}

var ways = map[string]func(net.Listener) net.Listener{
	"descriptor": func(l net.Listener) net.Listener { return l },
	"plain":      func(l net.Listener) net.Listener { return veiled{l} },
}

// outlastHeadTimeout is eachWay for an exchange that must succeed although it takes longer than the head timeout. A stall
// of the machine can exceed any one timeout, so a failed exchange is repeated with a longer one.
func outlastHeadTimeout(t *testing.T, exchange func(c *client, timeout time.Duration) error) {
	for name, wrap := range ways {
		t.Run(name, func(t *testing.T) {
			var err error
			for timeout := 50 * time.Millisecond; timeout < 5*time.Second; timeout *= 3 {
				if err = exchange(newSite(t, Options{HeadTimeout: timeout}, wrap).dial(), timeout); err == nil {
					return
				}
			}
			t.Error(err)
		})
	}
}

// veiled accepts connections that hide their file descriptor.
type veiled struct{ net.Listener }

func (v veiled) Accept() (net.Conn, error) {
	c, err := v.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return struct{ net.Conn }{c}, nil
}

func newSite(t *testing.T, o Options, wrap func(net.Listener) net.Listener) *site {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l = wrap(l)
	o.Handler = echo{}
	// Timeouts that a test does not set are long enough for any machine.
	setDefault(&o.HeadTimeout, patience)
	setDefault(&o.WriteTimeout, patience)
	s := &site{t: t, fast: Listen(l, o), done: make(chan struct{}), idle: make(chan struct{}, 1)}
	s.http = &http.Server{ConnState: s.follow, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Served", "general")
		body, _ := io.ReadAll(r.Body)
		_, _ = w.Write(body)
	})}
	go func() {
		defer close(s.done)
		if err := s.http.Serve(s.fast); !errors.Is(err, http.ErrServerClosed) {
			t.Errorf("serve: %v", err)
		}
	}()
	t.Cleanup(s.stop)
	return s
}

func (s *site) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := errors.Join(s.http.Shutdown(ctx), s.fast.Wait(ctx)); err != nil {
		s.t.Errorf("stop: %v", err)
	}
	<-s.done
}

type client struct {
	t *testing.T
	net.Conn
	r *bufio.Reader
}

func (s *site) dial() *client {
	s.t.Helper()
	c, err := net.Dial("tcp", s.fast.Addr().String())
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(patience))
	return &client{s.t, c, bufio.NewReader(c)}
}

func (c *client) send(text string) {
	c.t.Helper()
	if _, err := io.WriteString(c.Conn, text); err != nil {
		c.t.Error(err)
	}
}

// expect reads a response and checks which server sent it.
func (c *client) expect(served, body string) {
	c.t.Helper()
	if err := c.receive(served, body); err != nil {
		c.t.Fatal(err)
	}
}

func (c *client) receive(served, body string) error {
	r, err := http.ReadResponse(c.r, nil)
	if err != nil {
		return err
	}
	got, err := io.ReadAll(r.Body)
	if err == nil && (r.Header.Get("Served") != served || string(got) != body) {
		err = fmt.Errorf("answer %q by %q, want %q by %q", got, r.Header.Get("Served"), body, served)
	}
	return err
}

func (c *client) expectEnd() {
	c.t.Helper()
	if b, err := c.r.ReadByte(); err == nil {
		c.t.Fatalf("the connection goes on with %q", b)
	}
}

func post(path, body string) string {
	return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", path, len(body), body)
}

func TestFastAndGeneralOnOneConnection(t *testing.T) {
	eachWay(t, Options{}, func(t *testing.T, s *site) {
		c := s.dial()
		c.send(post("/fast", "1"))
		c.expect("fast", "1")
		c.send(post("/general", "2"))
		c.expect("general", "2")
		c.send(post("/fast", "3"))
		c.expect("fast", "3")
	})
}

func TestPipelinedRequestsKeepTheirOrder(t *testing.T) {
	eachWay(t, Options{}, func(t *testing.T, s *site) {
		c := s.dial()
		c.send(post("/fast", "1") + post("/fast", "2") + post("/general", "3") + post("/fast", "4"))
		c.expect("fast", "1")
		c.expect("fast", "2")
		c.expect("general", "3")
		c.expect("fast", "4")
	})
}

func TestRequestsInSmallFragments(t *testing.T) {
	eachWay(t, Options{}, func(t *testing.T, s *site) {
		c := s.dial()
		for _, b := range []byte(post("/fast", strings.Repeat("x", 300))) {
			c.send(string(b))
		}
		c.expect("fast", strings.Repeat("x", 300))
	})
}

func TestLargeBodiesGrowTheBufferOrGoOn(t *testing.T) {
	eachWay(t, Options{}, func(t *testing.T, s *site) {
		c := s.dial()
		for _, n := range []int{5_000, 20_000, 5, 100_000, maxBody} {
			c.send(post("/fast", strings.Repeat("x", n)))
			c.expect("fast", strings.Repeat("x", n))
		}
		c.send(post("/fast", strings.Repeat("x", maxBody+1)))
		c.expect("general", strings.Repeat("x", maxBody+1))
	})
}

func TestChunkedAndExpectAreServedByNetHTTP(t *testing.T) {
	eachWay(t, Options{}, func(t *testing.T, s *site) {
		c := s.dial()
		c.send("POST /fast HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n")
		c.expect("general", "abc")
		c = s.dial()
		c.send("POST /fast HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n")
		if line, err := c.r.ReadString('\n'); err != nil || !strings.Contains(line, "100 Continue") {
			t.Fatalf("%q %v", line, err)
		}
		if _, err := c.r.ReadString('\n'); err != nil {
			t.Fatal(err)
		}
		c.send("ab")
		c.expect("general", "ab")
	})
}

// A request with conflicting lengths is left to net/http, so that only one parser reads it.
func TestSmugglingIsNetHTTPsToJudge(t *testing.T) {
	eachWay(t, Options{}, func(t *testing.T, s *site) {
		c := s.dial()
		c.send("POST /fast HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\nPOST /fast HTTP/1.1\r\n")
		r, err := http.ReadResponse(c.r, nil)
		if err != nil {
			t.Fatal(err)
		}
		if r.Header.Get("Served") == "fast" {
			t.Error("served on the fast path")
		}
	})
}

func TestHalfARequestTimesOut(t *testing.T) {
	eachWay(t, Options{HeadTimeout: 50 * time.Millisecond}, func(t *testing.T, s *site) {
		c := s.dial()
		c.send("POST /fast HTTP/1.1\r\nHost")
		c.expectEnd()
	})
}

func TestIdleConnectionTimesOut(t *testing.T) {
	eachWay(t, Options{IdleTimeout: 50 * time.Millisecond}, func(t *testing.T, s *site) {
		c := s.dial()
		c.send(post("/fast", "1"))
		c.expect("fast", "1")
		c.expectEnd()
	})
}

func TestAConnectionThatNeverAsksTimesOutAsAHeadDoes(t *testing.T) {
	eachWay(t, Options{HeadTimeout: 50 * time.Millisecond}, func(_ *testing.T, s *site) {
		c := s.dial()
		c.expectEnd()
	})
}

func TestDeadlinesFollowTheSystemWhenTheHandlersClockIsBehind(t *testing.T) {
	eachWay(t, Options{Now: func() time.Time { return time.Now().Add(-time.Hour) }}, func(_ *testing.T, s *site) {
		c := s.dial()
		for _, path := range []string{"fast", "general", "fast", "general"} {
			c.send(post("/"+path, "1"))
			c.expect(path, "1")
		}
	})
}

// Requests that would exceed the limit on large buffers go to net/http.
func TestLargeBuffersAreBounded(t *testing.T) {
	eachWay(t, Options{LargeBuffers: 100 << 10}, func(t *testing.T, s *site) {
		whole := post("/fast", strings.Repeat("x", 60_000))
		first := s.dial()
		first.send(whole[:50_000])
		await := func(want bool) {
			for deadline := time.Now().Add(patience); (s.fast.large.Load() > 0) != want && time.Now().Before(deadline); {
				runtime.Gosched()
			}
		}
		await(true)
		second := s.dial()
		second.send(whole)
		second.expect("general", strings.Repeat("x", 60_000))
		first.send(whole[50_000:])
		first.expect("fast", strings.Repeat("x", 60_000))
		await(false)
		third := s.dial()
		third.send(whole)
		third.expect("fast", strings.Repeat("x", 60_000))
	})
}

func TestStopEndsIdleConnectionsAtOnce(t *testing.T) {
	eachWay(t, Options{}, func(t *testing.T, s *site) {
		c := s.dial()
		c.send(post("/fast", "1"))
		c.expect("fast", "1")
		s.stop()
		c.expectEnd()
	})
}

// A request that has arrived before the stop is answered, even if it was not read yet.
func TestStopAnswersWhatHadArrived(t *testing.T) {
	for name, veil := range map[string]bool{"descriptor": false, "plain": true} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, Options{}, func(l net.Listener) net.Listener { return l })
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = l.Close() }()
			dialled, err := net.Dial("tcp", l.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			client := &client{t, dialled, bufio.NewReader(dialled)}
			defer func() { _ = dialled.Close() }()
			accepted, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			client.send(post("/fast", "1"))
			awaitBytes(t, accepted.(*net.TCPConn))
			if veil {
				accepted = struct{ net.Conn }{accepted}
			}

			// The connection waits for a request when the fast path is closed, and gets to run after that.
			c := &conn{Conn: accepted, server: s.fast}
			c.idle.Store(true)
			s.fast.mu.Lock()
			s.fast.conns[c] = struct{}{}
			s.fast.wg.Add(1)
			s.fast.mu.Unlock()
			if err := s.http.Shutdown(t.Context()); err != nil {
				t.Error(err)
			}
			go c.run(nil, c.lend)
			client.expect("fast", "1")
			client.expectEnd()
		})
	}
}

// awaitBytes returns when a connection is readable.
func awaitBytes(t *testing.T, c *net.TCPConn) {
	t.Helper()
	raw, err := c.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	if err := raw.Read(func(fd uintptr) bool {
		n, _, err := syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK)
		return n > 0 || !errors.Is(err, syscall.EAGAIN)
	}); err != nil {
		t.Fatal(err)
	}
}

func TestStopLetsAStartedRequestFinish(t *testing.T) {
	eachWay(t, Options{}, func(t *testing.T, s *site) {
		c := s.dial()
		whole := post("/fast", "1")
		c.send(post("/fast", "0") + whole[:30])
		c.expect("fast", "0")
		if err := s.http.Shutdown(context.Background()); err != nil {
			t.Fatal(err)
		}
		c.send(whole[30:])
		c.expect("fast", "1")
		c.expectEnd()
	})
}

// A back-pressure delay affects only its own connection, applies once to pipelined requests, and ends when the server
// stops.
func TestAResponseIsHeldBack(t *testing.T) {
	eachWay(t, Options{}, func(t *testing.T, s *site) {
		late, c := s.dial(), s.dial()
		late.send(post("/fast/late", "1"))
		began := time.Now()
		c.send(strings.Repeat(post("/fast/soon", "2"), 20))
		for range 20 {
			c.expect("fast", "2")
		}
		if took := time.Since(began); took < soon {
			t.Errorf("answered after %v, %v too soon", took, soon-took)
		}
		c.send(post("/fast", "3"))
		c.expect("fast", "3")
		if err := s.http.Shutdown(t.Context()); err != nil {
			t.Fatal(err)
		}
		late.expect("fast", "1")
		late.expectEnd()
	})
}

func TestPanicCostsOneConnection(t *testing.T) {
	eachWay(t, Options{}, func(t *testing.T, s *site) {
		c := s.dial()
		c.send(post("/fast/panic", ""))
		c.expectEnd()
		c = s.dial()
		c.send(post("/fast", "1"))
		c.expect("fast", "1")
	})
}

// Requests of all sizes, split anywhere, on concurrent connections: each gets its own response, in order.
func TestAStreamOfRequestsCutAnywhere(t *testing.T) {
	eachWay(t, Options{}, func(t *testing.T, s *site) {
		rng := rand.New(rand.NewPCG(1, 2))
		var group sync.WaitGroup
		for range 4 {
			var stream strings.Builder
			var bodies []string
			for i := range 200 {
				n := rng.IntN(300)
				if i%50 == 49 {
					n = rng.IntN(maxBody)
				}
				bodies = append(bodies, strings.Repeat(string(rune('a'+i%26)), n))
				stream.WriteString(post("/fast", bodies[i]))
			}
			c, rest := s.dial(), stream.String()
			var cuts []int
			for left := len(rest); left > 0; left -= cuts[len(cuts)-1] {
				cuts = append(cuts, min(left, 1+rng.IntN(10_000)))
			}
			group.Go(func() {
				for _, n := range cuts {
					c.send(rest[:n])
					rest = rest[n:]
				}
			})
			group.Go(func() {
				for _, body := range bodies {
					c.expect("fast", body)
				}
			})
		}
		group.Wait()
	})
}

// A client that sends many requests before it reads gets all responses.
func TestASlowReaderGetsItsAnswers(t *testing.T) {
	eachWay(t, Options{}, func(t *testing.T, s *site) {
		const n = 300
		body := strings.Repeat("x", 60_000)
		c := s.dial()
		sent := make(chan struct{})
		go func() {
			defer close(sent)
			for range n {
				c.send(post("/fast", body))
			}
		}()
		for range n {
			c.expect("fast", body)
		}
		<-sent
	})
}

// The server disconnects a client that never reads.
func TestAClientThatDoesNotReadIsCut(t *testing.T) {
	eachWay(t, Options{WriteTimeout: 50 * time.Millisecond}, func(_ *testing.T, s *site) {
		c := s.dial()
		for text := post("/fast", strings.Repeat("x", maxBody)); ; {
			if _, err := io.WriteString(c.Conn, text); err != nil {
				return // the client's deadline would also end this, much later
			}
		}
	})
}

// A client that half-closes with its request, as `printf … | nc` does, gets its response and then EOF. Whether both
// arrive before the poller reports the connection depends on microseconds, so the test repeats it many times.
func TestAHalfClosedConnectionEndsAfterItsAnswer(t *testing.T) {
	eachWay(t, Options{IdleTimeout: time.Hour}, func(t *testing.T, s *site) {
		for i := range 100 {
			c := s.dial()
			if i%2 == 1 { // on a connection that was used before, too
				c.send(post("/fast", "0"))
				c.expect("fast", "0")
			}
			c.send(post("/fast", "1"))
			if err := c.Conn.(*net.TCPConn).CloseWrite(); err != nil {
				t.Fatal(err)
			}
			c.expect("fast", "1")
			if _, err := c.r.ReadByte(); err != io.EOF {
				t.Fatalf("connection %d: %v, want the end", i, err)
			}
			_ = c.Close()
		}
	})
}

// Old clients send an empty line after the body of a POST (RFC 9112, section 2.2).
func TestEmptyLinesBeforeARequestAreIgnored(t *testing.T) {
	eachWay(t, Options{}, func(_ *testing.T, s *site) {
		c := s.dial()
		c.send("\r\n" + post("/fast", "1") + "\r\n")
		c.expect("fast", "1")
		c.send(post("/fast", "2") + "\r\n" + post("/fast", "3") + "\r")
		c.expect("fast", "2")
		c.expect("fast", "3")
		c.send("\n" + post("/general", "4"))
		c.expect("general", "4")

		c = s.dial()
		c.send(strings.Repeat("\r\n", 3) + post("/fast", "1")) // as many as net/http takes, and no more
		r, err := http.ReadResponse(c.r, nil)
		if err != nil || r.StatusCode != http.StatusBadRequest {
			c.t.Errorf("%v %v, want 400", r, err)
		}
	})
}

// The head and the body of a request have separate timeouts.
func TestABodyMayTakeLongerThanAHead(t *testing.T) {
	outlastHeadTimeout(t, func(c *client, timeout time.Duration) error {
		whole := post("/fast", "12")
		_, _ = io.WriteString(c, whole[:len(whole)-1]) // after a failed write, receive fails too
		<-time.After(3 * timeout)
		_, _ = io.WriteString(c, whole[len(whole)-1:])
		return c.receive("fast", "12")
	})
	eachWay(t, Options{BodyTimeout: 50 * time.Millisecond}, func(_ *testing.T, s *site) {
		c := s.dial()
		whole := post("/fast", "12")
		c.send(whole[:len(whole)-1])
		c.expectEnd()
	})
}

// Each request has its own deadline, also if it begins in the same write as the end of the previous one.
func TestEachRequestHasADeadlineOfItsOwn(t *testing.T) {
	outlastHeadTimeout(t, func(c *client, timeout time.Duration) error {
		whole := post("/fast", "1")
		_, err := io.WriteString(c, whole[:20])
		for began := time.Now(); err == nil && time.Since(began) < 3*timeout; {
			if _, err = io.WriteString(c, whole[20:]+whole[:20]); err == nil {
				err = c.receive("fast", "1")
			}
		}
		return err
	})
}
