package node

import (
	"bufio"
	"crypto/tls"
	"net/http"
	"testing"
	"time"

	"github.com/openclaw/clawd/test/virtual"
)

func TestChecksAndRedisUseTLS(t *testing.T) {
	t.Parallel()
	o := withRedis(t, "a")
	o.Gateways.Check, o.TLS = "127.0.0.1:0", filesIn(t)
	trust := &tls.Config{RootCAs: selfSigned(t, o.TLS, 1)}
	n := open(t, o)
	waitReady(t, n)
	conn, err := tls.Dial("tcp", n.Gateways().Redis, trust)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	(&redisConn{Conn: conn, t: t, r: bufio.NewReader(conn)}).expect("PING -> PONG")

	for _, http2 := range []bool{false, true} {
		// Some gateways pass on the path of the application, which must not cause a redirect.
		req, err := http.NewRequestWithContext(t.Context(), "GET", "https://"+n.Gateways().Check+"//a/../b", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("X-Clawd-Agent", "a")
		resp, err := (&http.Transport{DialContext: dialContext, TLSClientConfig: trust.Clone(), ForceAttemptHTTP2: http2, DisableKeepAlives: true}).RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			t.Errorf("%s: %d", resp.Proto, resp.StatusCode)
		}
	}
}

func TestFixedWindowsOfRedisCountAcrossNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var skipped testClock
		start := func(o Options) *Node {
			o.Now = func() time.Time { return time.Now().Add(time.Duration(skipped.after.Load())) }
			return open(t, o)
		}
		a := start(withRedis(t, "a"))
		b := start(withRedis(t, "b", a))
		waitReady(t, a, b)
		meet(t, a, b)
		onA, onB := dialRedis(t, a), dialRedis(t, b)
		for range 3 {
			for _, c := range []*redisConn{onA, onB, onB, onA, onB} {
				if c.do("INCR calls") == "1" {
					c.expect("EXPIRE calls 120 -> 1")
				}
			}
			eventually(t, "both nodes have the calls of the window, and its end", func() bool {
				return onA.do("GET calls") == "5" && onB.do("GET calls") == "5" && onA.do("TTL calls") != "-1" && onB.do("TTL calls") != "-1"
			})
			skipped.advance(121 * time.Second)
			onA.expect("GET calls -> nil")
			onB.expect("GET calls -> nil")
		}
	})
}
