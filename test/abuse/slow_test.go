//go:build system

package abuse

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// slack is what a timeout may be late by on a busy machine.
const slack = time.Minute

// trickle sends a fragment repeatedly until the other side closes. It returns an error if that takes too long.
func trickle(c *raw, piece string) error {
	end := time.Now().Add(patience + slack)
	for time.Now().Before(end) {
		if !c.say(piece) {
			return nil
		}
		if c.ended(100 * time.Millisecond) {
			return nil
		}
	}
	return errors.New("a connection that trickles is still open")
}

func slowHeads(s *stage, _ time.Duration) (string, error) {
	starts := []string{
		"", // nothing at all
		"POST /v1/agents/a/consume HTTP/1.1\r\nHost: x\r\n",
		"GET /v1/kv HTTP/1.1\r\nHost: x\r\n",
		"POST /v1/agents/a/consume HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n",
	}
	words, err := s.horde(perAddress-20, s.http, func(i int, c *raw) (string, error) {
		start := starts[i%len(starts)]
		c.say(start)
		if start == "" {
			if !c.ended(patience + slack) {
				return "", errors.New("a silent connection is still open")
			}
			return "closed", nil
		}
		return "closed", trickle(c, "X-Slow: yes\r\n")
	})
	return fmt.Sprintf("%d of %d closed by `header-timeout`", words["closed"], perAddress-20), err
}

func slowBodies(s *stage, _ time.Duration) (string, error) {
	heads := []string{
		strings.TrimSuffix(s.post("/v1/agents/a/consume", "", strings.Repeat(" ", 1000)), strings.Repeat(" ", 1000)),
		fmt.Sprintf("PUT /v1/kv/slow HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\nContent-Length: 1000000\r\n\r\n", s.enemy),
		fmt.Sprintf("POST /v1/kv HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\nTransfer-Encoding: chunked\r\n\r\n1000\r\n", s.enemy),
		"PUT /v1/kv/stranger HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\n",
	}
	words, err := s.horde(perAddress-20, s.http, func(i int, c *raw) (string, error) {
		c.say(heads[i%len(heads)])
		return "closed", trickle(c, " ")
	})
	return fmt.Sprintf("%d of %d closed by `body-timeout`; a stranger's is not read", words["closed"], perAddress-20), err
}

// halfBodies sends most of several large bodies and stops. Their memory must be bounded, and further ones rejected.
func halfBodies(s *stage, _ time.Duration) (string, error) {
	const size = 900_000
	words, err := s.horde(60, s.http, func(i int, c *raw) (string, error) {
		fmt.Fprintf(c, "PUT /v1/kv/half-%d HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n", i, s.enemy, size)
		c.say(strings.Repeat("x", size-1))
		switch status := c.status(); status {
		case http.StatusServiceUnavailable:
			return "refused", nil
		case 0, http.StatusBadRequest: // ended before its length, or cut
			return "timed out", nil
		default:
			return "", allowed("half a body", status, http.StatusServiceUnavailable, http.StatusBadRequest)
		}
	})
	if err == nil && words["refused"] == 0 {
		err = errors.New("all bodies were held")
	}
	return fmt.Sprintf("%d held until `body-timeout`, %d got 503 (`max-held-bytes`)", words["timed out"], words["refused"]), err
}

// deafReaders asks for large pages and never reads them.
func deafReaders(s *stage, _ time.Duration) (string, error) {
	for i := range 8 {
		body := strings.Repeat("v", 900_000)
		put := fmt.Sprintf("PUT /v1/kv/large-%d HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n%s", i, s.enemy, len(body), body)
		if err := s.insist(put); err != nil {
			return "", err
		}
	}
	var refused atomic.Int64
	words, err := s.horde(80, s.http, func(_ int, c *raw) (string, error) {
		fmt.Fprintf(c, "GET /v1/kv?values=true&prefix=large HTTP/1.1\r\nHost: x\r\nConnection: close\r\nAuthorization: Bearer %s\r\n\r\n", s.enemy)
		wait(patience + patience/2) // not reading
		line, err := c.in.ReadString('\n')
		if err == nil && strings.Contains(line, " 503 ") {
			refused.Add(1)
		}
		if !c.ended(patience + slack) {
			return "", errors.New("a connection that does not read is still open")
		}
		return "cut", nil
	})
	return fmt.Sprintf("cut by `answer-timeout` or, %d of %d, 503 (`max-held-bytes`)", refused.Load(), words["cut"]), err
}

// manyWatches opens more streams than are allowed.
func manyWatches(s *stage, long time.Duration) (string, error) {
	var asked sync.WaitGroup
	asked.Add(2 * maxWatchers)
	all := make(chan struct{})
	go func() {
		asked.Wait()
		close(all)
	}()
	words, err := s.horde(2*maxWatchers, s.http, func(_ int, c *raw) (string, error) {
		fmt.Fprintf(c, "GET /v1/kv?watch=true HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\n\r\n", s.enemy)
		res, err := http.ReadResponse(c.in, nil)
		asked.Done()
		if err != nil {
			return "", err
		}
		if res.StatusCode == http.StatusOK { // its body has no end: the connection ends it
			select { // so that all are open at a time
			case <-all:
			case <-time.After(slack):
			}
			wait(long)
			return "open", nil
		}
		return "refused", allowed("a stream too many", res.StatusCode, http.StatusServiceUnavailable, http.StatusTooManyRequests)
	})
	if err == nil && (words["open"] > maxWatchers || words["refused"] == 0) {
		err = fmt.Errorf("streams: %v, want at most %d open", words, maxWatchers)
	}
	return fmt.Sprintf("%d open, %d got 503 (`max-watchers`)", words["open"], words["refused"]), err
}

// deafWatches opens streams that nobody reads, and changes values all the time.
func deafWatches(s *stage, long time.Duration) (string, error) {
	var streams []*raw
	defer func() {
		for _, c := range streams {
			_ = c.Close()
		}
	}()
	for range maxWatchers / 2 {
		c, err := dial(enemyAt, s.http)
		if err != nil {
			return "", err
		}
		streams = append(streams, c)
		_ = c.Conn.(*net.TCPConn).SetReadBuffer(64 << 10) // otherwise the kernel buffers the unread data
		fmt.Fprintf(c, "GET /v1/kv?watch=true HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\n\r\n", s.enemy)
	}
	const enough = 12 // more than the buffers of two sockets hold
	body := strings.Repeat("v", 900_000)
	changes := 0
	for end := time.Now().Add(long); changes < enough || time.Now().Before(end); changes++ {
		put := fmt.Sprintf("PUT /v1/kv/watched HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n%s", s.enemy, len(body), body)
		if err := s.insist(put); err != nil {
			return "", err
		}
	}
	wait(2 * patience) // still not reading
	ended := 0
	for _, c := range streams {
		_ = c.SetReadDeadline(time.Now().Add(time.Second / 2))
		n, _ := io.Copy(io.Discard, c)
		if n < int64(changes*len(body)) {
			ended++
		}
	}
	if ended == 0 {
		return "", errors.New("no stream that was not read was cut")
	}
	return fmt.Sprintf("%d of %d cut, after %d changes of 900 kB", ended, len(streams), changes), nil
}
