package load

import (
	"bytes"
	"net/http"
)

// answer collects one HTTP/1.1 answer that states its length, or one reply of Redis.
type answer struct {
	redis bool
	buf   []byte
	n     int
	whole int // length of the response, 0 = not known yet
}

func (a *answer) reset() { a.n, a.whole = 0, 0 }

// space returns the buffer for the next bytes.
func (a *answer) space() []byte {
	if a.n == len(a.buf) {
		a.buf = append(a.buf, make([]byte, len(a.buf))...)
	}
	return a.buf[a.n:]
}

// more accepts n more bytes, and reports whether the response is complete and its status.
func (a *answer) more(n int) (whole bool, status int) {
	a.n += n
	if a.redis {
		return redisDecision(a.buf[:a.n])
	}
	if a.whole == 0 {
		a.whole = length(a.buf[:a.n])
	}
	if a.whole == 0 || a.n < a.whole {
		return false, 0
	}
	const before = len("HTTP/1.1 ")
	if a.n < before+3 {
		return true, 0
	}
	for _, c := range a.buf[before : before+3] {
		status = status*10 + int(c-'0')
	}
	return true, status
}

// length returns the length of the response that begins with b, or 0 if its head is incomplete.
func length(b []byte) int {
	head := bytes.Index(b, []byte("\r\n\r\n"))
	if head < 0 {
		return 0
	}
	size := 0
	if i := bytes.Index(b[:head], []byte("Content-Length: ")); i >= 0 {
		for _, c := range b[i+len("Content-Length: "):] {
			if c < '0' || c > '9' {
				break
			}
			size = size*10 + int(c-'0')
		}
	}
	return head + len("\r\n\r\n") + size
}

// redisDecision reads the reply of a script that returns two numbers, of which the first is 1 if
// the call is allowed. It translates the reply into a status of HTTP.
func redisDecision(b []byte) (whole bool, status int) {
	lines := bytes.Count(b, []byte("\r\n"))
	switch {
	case bytes.HasPrefix(b, []byte("*2\r\n:1\r\n")):
		return lines == 3, http.StatusOK
	case b[0] == '*':
		return lines == 3, http.StatusTooManyRequests
	}
	return lines > 0, http.StatusInternalServerError
}
