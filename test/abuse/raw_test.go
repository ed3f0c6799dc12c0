//go:build system

package abuse

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"
)

// raw is a connection that can send any bytes.
type raw struct {
	net.Conn
	in *bufio.Reader
}

// dial opens a connection from an address of this machine.
func dial(from, to string) (*raw, error) {
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}, Timeout: time.Minute}
	c, err := d.Dial("tcp", to)
	if err != nil {
		return nil, err
	}
	return &raw{c, bufio.NewReader(c)}, c.SetDeadline(time.Now().Add(3 * time.Minute))
}

// say sends text. The next read detects a closed connection.
func (r *raw) say(text string) bool {
	_, err := io.WriteString(r.Conn, text)
	return err == nil
}

// status reads one answer whole and returns its status, or 0 when there is none.
func (r *raw) status() int {
	res, err := http.ReadResponse(r.in, nil)
	if err != nil {
		return 0
	}
	_, err = io.Copy(io.Discard, res.Body)
	if res.Body.Close() != nil || err != nil {
		return 0
	}
	return res.StatusCode
}

// ended waits until the other side closes, and reports whether it did within d.
func (r *raw) ended(d time.Duration) bool {
	_ = r.SetReadDeadline(time.Now().Add(d))
	_, err := io.Copy(io.Discard, r.in)
	return !errors.Is(err, os.ErrDeadlineExceeded)
}

// ask sends text on a new connection and returns the status of the response.
func (s *stage) ask(text string) (int, error) {
	c, err := dial(enemyAt, s.http)
	if err != nil {
		return 0, err
	}
	defer func() { _ = c.Close() }()
	c.say(text)
	return c.status(), nil
}

// insist writes a value. It retries if the fsync exceeds the short timeout of this test.
func (s *stage) insist(put string) error {
	for end := time.Now().Add(2 * time.Minute); ; {
		status, err := s.ask(put)
		if err != nil {
			return err
		}
		if status != 0 && status != http.StatusServiceUnavailable || time.Now().After(end) {
			return allowed("a value", status, http.StatusCreated, http.StatusNoContent)
		}
	}
}

// post is a request to the API with the enemy's key.
func (s *stage) post(path, fields, body string) string {
	return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n%s\r\n%s",
		path, s.enemy, len(body), fields, body)
}

// horde runs fn on n connections at once, and returns the count of each outcome and the first error.
func (s *stage) horde(n int, addr string, fn func(i int, c *raw) (string, error)) (words map[string]int, err error) {
	words = map[string]int{}
	var mu sync.Mutex
	var group sync.WaitGroup
	for i := range n {
		group.Go(func() {
			word := "refused"
			c, failed := dial(enemyAt, addr)
			if failed == nil {
				defer func() { _ = c.Close() }()
				word, failed = fn(i, c)
			}
			mu.Lock()
			defer mu.Unlock()
			words[word]++
			if failed != nil && err == nil {
				err = failed
			}
		})
	}
	group.Wait()
	return words, err
}

// allowed is an error unless status is one of the given.
func allowed(what string, status int, want ...int) error {
	for _, w := range want {
		if status == w {
			return nil
		}
	}
	if len(what) > 60 {
		what = what[:60] + "…"
	}
	return fmt.Errorf("%s was answered %d, want one of %v", strings.TrimSpace(what), status, want)
}
