//go:build system

package abuse

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/net/holdstream"
)

// crowd is a limit of the calls that stay open, each on a connection of its own.
type crowd struct {
	addr    string
	most    int
	request func(i int) string
	// accepted is the status with which the node accepts a call, or 0 if it says nothing.
	accepted int

	mu   sync.Mutex
	open map[int]*raw
}

func (c *crowd) limit(name, named string) limit {
	return limit{name: name, named: named, at: c.fill, above: c.exceed, release: c.release}
}

// begin opens the call with a number, unless it is open.
func (c *crowd) begin(i int) (conn *raw, isNew bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open[i] != nil {
		return c.open[i], false, nil
	}
	if conn, err = dial(enemyAt, c.addr); err != nil {
		return nil, false, err
	}
	if c.open == nil {
		c.open = make(map[int]*raw)
	}
	c.open[i] = conn
	conn.say(c.request(i))
	return conn, true, nil
}

// fill opens the part of one caller.
func (c *crowd) fill(caller int) reply {
	for i := caller; i < c.most; i += callers {
		conn, isNew, err := c.begin(i)
		if err != nil {
			return reply{http.StatusInternalServerError, err.Error()}
		}
		if !isNew || c.accepted == 0 {
			continue
		}
		if r := readHead(conn); r.status != c.accepted {
			return reply{http.StatusInternalServerError, fmt.Sprintf("call %d: %v", i, r)}
		}
	}
	wait(100 * time.Millisecond) // The benchmark repeats this call while the calls stay open.
	return reply{status: http.StatusOK}
}

// exceed opens further calls until one is refused. The node may not have read all earlier ones yet.
func (c *crowd) exceed() reply {
	const attempts = 30
	for i := range attempts {
		conn, _, err := c.begin(c.most + i)
		if err != nil {
			return failed(err)
		}
		_ = conn.SetReadDeadline(time.Now().Add(time.Second))
		if _, err := conn.in.Peek(1); !errors.Is(err, os.ErrDeadlineExceeded) {
			_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
			return readHead(conn)
		}
	}
	return reply{text: "no call was refused"}
}

func (c *crowd) release() {
	for _, conn := range c.open {
		_ = conn.Close()
	}
	c.open = nil
}

// readHead reads the status of a response, and the body of a refusal.
func readHead(conn *raw) reply {
	res, err := http.ReadResponse(conn.in, nil) //nolint:bodyclose // A stream ends with its connection.
	if err != nil {
		return failed(err)
	}
	if res.StatusCode < http.StatusBadRequest {
		return reply{status: res.StatusCode}
	}
	text, _ := io.ReadAll(res.Body) // The node may close the connection after its refusal.
	return reply{res.StatusCode, string(text)}
}

// crowdLimits are the numbers of streams, waiting calls and connections of a tenant. The short form has only the smallest.
func (n *smallNode) crowdLimits() []limit {
	head := func(route, fields string) string {
		return route + " HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer " + n.key + "\r\n" + fields + "\r\n"
	}
	of := func(most, accepted int, request string) *crowd {
		return &crowd{addr: n.addr["http"], most: most, accepted: accepted, request: func(int) string { return request }}
	}
	statistics := of(32, http.StatusOK, head("GET /v1/stream/stats", "")).limit("open streams of statistics", "are open already")
	if testing.Short() {
		return []limit{statistics, n.unreadRepliesLimit()}
	}
	const upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n" +
		"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Protocol: " + holdstream.Protocol + "\r\n"
	const lines = "Content-Type: " + wire.ContentTypeLines + "\r\nTransfer-Encoding: chunked\r\n"
	return []limit{
		statistics,
		n.unreadRepliesLimit(),
		of(500, http.StatusOK, head("GET /v1/kv?watch=true&prefix=none", "")).limit("open change streams", "are open already"),
		of(2048, http.StatusSwitchingProtocols, head("GET "+holdstream.Path, upgrade)).limit("open hold streams", "too many hold streams"),
		of(1024, 0, head("POST /v1/feedback", lines)).limit("open streams of reports", "too many feedback streams"),
		n.waitingLimit(head),
		n.unreadBatchesLimit(head),
		of(5000, http.StatusOK, head("GET /livez", "")).limit("open connections", "connections"),
	}
}

// waitingLimit lets calls wait for the empty buckets of as many agents. A further call is denied at once.
func (n *smallNode) waitingLimit(head func(route, fields string) string) limit {
	const most = 4096
	waiting := &crowd{addr: n.addr["http"], most: most, request: func(i int) string {
		return head(fmt.Sprintf("POST /v1/agents/waiter-%d/consume?wait_ms=60000", i), "Content-Length: 0\r\n")
	}}
	l := waiting.limit("open calls that wait", `"allowed":false`)
	l.prepare = func() error {
		checks := list("checks", most+100, func(i int) string { return fmt.Sprintf(`{"agent":"waiter-%d"}`, i) })
		return cmp.Or(
			succeeded(n.call("PUT /v1/policies/waiters", `{"match":"waiter-*","capacity":1,"refill_rate":1,"interval_seconds":59}`)),
			succeeded(n.call("POST /v1/consume", checks)),
		)
	}
	return l
}

// unreadRepliesLimit lets Redis clients ask for more than their sockets can buffer, and read nothing.
func (n *smallNode) unreadRepliesLimit() limit {
	read := command("MGET", "unread", "unread", "unread")
	clients := &crowd{addr: n.addr["redis"], most: 200, request: func(int) string {
		return command("AUTH", n.key) + strings.Repeat(read, 20)
	}}
	if testing.Short() {
		clients.most = 2 * callers
	}
	probe := func() reply { return n.redis(read) }
	l := clients.unreadLimit("unread replies of Redis", probe)
	l.prepare = func() error { return succeeded(n.redis(command("SET", "unread", strings.Repeat("v", 1<<20)))) }
	return l
}

// unreadBatchesLimit has batches whose responses are several times as large as their bodies.
func (n *smallNode) unreadBatchesLimit(head func(route, fields string) string) limit {
	body := list("checks", 10_000, func(int) string { return `{"agent":"a"}` })
	request := head("POST /v1/consume", fmt.Sprintf("Content-Length: %d\r\n", len(body))) + body
	clients := &crowd{addr: n.addr["http"], most: 2 * callers, request: func(int) string { return strings.Repeat(request, 6) }}
	return clients.unreadLimit("unread batches", func() reply { return n.call("POST /v1/consume", body) })
}

// unreadLimit is the limit of clients that read nothing. probe makes the same call as they do, and reads its answer.
func (c *crowd) unreadLimit(name string, probe func() reply) limit {
	l := c.limit(name, "max-held-bytes")
	l.above = func() (r reply) {
		for i := 0; i < 100 && r.status != http.StatusServiceUnavailable; i++ {
			if _, _, err := c.begin(c.most + i); err != nil {
				return failed(err)
			}
			wait(100 * time.Millisecond)
			r = probe()
		}
		return r
	}
	l.release = func() {
		c.release()
		for deadline := time.Now().Add(time.Minute); probe().status != http.StatusOK && time.Now().Before(deadline); {
			wait(10 * time.Millisecond)
		}
	}
	return l
}
