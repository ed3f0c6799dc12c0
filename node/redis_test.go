package node

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// The tests of this file use real sockets, because the Redis listener reads those in a way of its own on Linux.

// redisConn is a client of Redis that shows replies as text.
type redisConn struct {
	net.Conn
	t *testing.T
	r *bufio.Reader
}

// withRedis is the options of a node with a listener for clients of Redis.
func withRedis(t *testing.T, name string, join ...*Node) Options {
	o := peered(t, name, join...)
	o.Gateways.Redis = "127.0.0.1:0"
	return o
}

func dialRedis(t *testing.T, n *Node) *redisConn {
	t.Helper()
	c, err := dialTCP(n.Gateways().Redis)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(patience))
	return &redisConn{Conn: c, t: t, r: bufio.NewReader(c)}
}

func redisCommand(args ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(args))
	for _, arg := range args {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(arg), arg)
	}
	return b.String()
}

// do sends a command without spaces in its arguments, and returns the reply.
func (c *redisConn) do(command string) string {
	c.t.Helper()
	if _, err := io.WriteString(c, redisCommand(strings.Fields(command)...)); err != nil {
		c.t.Fatal(err)
	}
	return c.reply()
}

// reply reads one reply: numbers and strings as they are, errors with a dash, null as nil, arrays in brackets.
func (c *redisConn) reply() string {
	c.t.Helper()
	line, err := c.r.ReadString('\n')
	if err != nil {
		return err.Error()
	}
	kind, rest := line[0], strings.TrimSuffix(line[1:], "\r\n")
	switch kind {
	case '+', ':':
		return rest
	case '-':
		return "-" + rest
	case '_':
		return "nil"
	}
	n, err := strconv.Atoi(rest)
	if err != nil {
		c.t.Fatalf("reply %q", line)
	}
	switch {
	case kind == '$' && n < 0:
		return "nil"
	case kind == '$':
		b := make([]byte, n+2)
		if _, err := io.ReadFull(c.r, b); err != nil {
			c.t.Fatal(err)
		}
		return string(b[:n])
	case kind == '%':
		n *= 2
	}
	list := make([]string, n)
	for i := range list {
		list[i] = c.reply()
	}
	return "[" + strings.Join(list, " ") + "]"
}

// expect sends the commands of a script, in which the expected reply follows after an arrow. A reply that ends in … may be longer.
func (c *redisConn) expect(script string) {
	c.t.Helper()
	for line := range strings.Lines(script) {
		command, want, found := strings.Cut(strings.TrimSpace(line), " -> ")
		if !found {
			continue
		}
		got := c.do(command)
		if start, open := strings.CutSuffix(want, "…"); got != want && !(open && strings.HasPrefix(got, start)) {
			c.t.Errorf("%s: got %s, want %s", command, got, want)
		}
	}
}

// testClock is the time of a node that the test advances.
type testClock struct {
	start time.Time
	after atomic.Int64
}

func (c *testClock) now() time.Time          { return c.start.Add(time.Duration(c.after.Load())) }
func (c *testClock) advance(d time.Duration) { c.after.Add(int64(d)) }

// The first replies are those of the manual of redis-cell.
func TestThrottleRepliesAreThoseOfRedisCell(t *testing.T) {
	t.Parallel()
	clock := testClock{start: time.Now()}
	o := withRedis(t, "a")
	o.Now = clock.now
	c := dialRedis(t, open(t, o))
	c.expect(`
		CL.THROTTLE user123 15 30 60 -> [0 16 15 -1 2]
		cl.throttle user123 15 30 60 1 -> [0 16 14 -1 4]
		CL.THROTTLE user123 15 30 60 0 -> [0 16 14 -1 4]
		CL.THROTTLE user123 15 30 60 14 -> [0 16 0 -1 32]
		CL.THROTTLE user123 15 30 60 0 -> [0 16 0 -1 32]
		CL.THROTTLE user123 15 30 60 -> [1 16 0 2 32]
		CL.THROTTLE user123 15 30 60 17 -> [1 16 0 -1 32]
		CL.THROTTLE single 0 1 1 -> [0 1 0 -1 1]
		CL.THROTTLE single 0 1 1 -> [1 1 0 1 1]
		CL.THROTTLE user123 15 30 -> -ERR wrong number of arguments for 'cl.throttle' command
		CL.THROTTLE user123 15 30 60 1 1 -> -ERR wrong number of arguments for 'cl.throttle' command
		CL.THROTTLE user123 x 30 60 -> -ERR argument is not an integer
		CL.THROTTLE user123 -1 30 60 -> -ERR max_burst must be between 0 and…
		CL.THROTTLE user123 15 0 60 -> -ERR limit has a number that is not between 1 and…
		CL.THROTTLE user123 15 30 60 -9999999999999999 -> -ERR quantity must be between…
	`)
	random := rand.New(rand.NewPCG(1, 2))
	for _, limit := range []cellLimit{{15, 30, 60}, {0, 1, 1}, {4, 1000, 1}, {99, 5, 1}, {2, 1, 3600}, {1000, 8, 3}} {
		key := fmt.Sprintf("random-%d-%d-%d", limit.burst, limit.count, limit.period)
		cell := cellBucket{cellLimit: limit}
		for range 200 {
			quantity := random.Int64N(limit.burst + 3)
			if random.IntN(2) == 0 {
				quantity = min(quantity, 1)
			}
			command := fmt.Sprintf("CL.THROTTLE %s %d %d %d %d", key, limit.burst, limit.count, limit.period, quantity)
			if got, want := c.do(command), cell.throttle(clock.after.Load(), quantity); got != want {
				t.Fatalf("%s after %v: got %s, want %s", command, time.Duration(clock.after.Load()), got, want)
			}
			if random.IntN(3) == 0 {
				clock.advance(time.Duration(random.Int64N(2*limit.interval()/1e6+2)) * time.Millisecond)
			}
		}
	}
}

// cellLimit and cellBucket are the generic cell rate algorithm as redis-cell documents it.
type cellLimit struct{ burst, count, period int64 }

func (l cellLimit) interval() int64 { return l.period * 1e9 / l.count }

type cellBucket struct {
	cellLimit
	full int64 // the time at which the bucket is full, in ns
}

func (b *cellBucket) throttle(now, quantity int64) string {
	tolerance := b.interval() * (b.burst + 1)
	full := max(b.full, now)
	next := full + quantity*b.interval()
	limited, retry := 0, int64(-1)
	if wait := next - tolerance - now; wait <= 0 {
		full = next
		b.full = next
	} else {
		limited = 1
		if quantity <= b.burst+1 {
			retry = cellSeconds(wait)
		}
	}
	return fmt.Sprintf("[%d %d %d %d %d]", limited, b.burst+1, (tolerance-(full-now))/b.interval(), retry, cellSeconds(full-now))
}

func cellSeconds(ns int64) int64 {
	s := ns / 1e9
	if ns%1e9/1e6 > 0 {
		s++
	}
	return s
}

func TestKeysForClientsOfRedis(t *testing.T) {
	t.Parallel()
	clock := testClock{start: time.Now()}
	o := withRedis(t, "a")
	o.Now = clock.now
	n := open(t, o)
	c := dialRedis(t, n)
	c.expect(`
		PING -> PONG
		PING hello -> hello
		ECHO hello -> hello
		GET a -> nil
		SET a 1 -> OK
		GET a -> 1
		TYPE a -> string
		TYPE b -> none
		INCR a -> 2
		INCRBY a 40 -> 42
		DECR a -> 41
		DECRBY a 42 -> -1
		GET a -> -1
		SET a text -> OK
		INCR a -> -ERR value is not an integer or out of range
		SET a other NX -> nil
		SET b new NX -> OK
		SET c new XX -> nil
		SET b newer XX -> OK
		MGET a b c -> [text newer nil]
		EXISTS a b c a -> 3
		TTL a -> -1
		TTL c -> -2
		SET a x EX 100 -> OK
		TTL a -> 100
		SET a x PX 1500 -> OK
		PTTL a -> 1500
		SET a x EX 0 -> -ERR expire time must be positive
		SET a x EX -> -ERR SET has a syntax error…
		SET a x PERSIST -> -ERR SET has the options…
		SET a x NX XX -> -ERR SET accepts NX or XX…
		DEL a b c -> 2
		DEL a -> 0
		INCR n -> 1
		SET n 9223372036854775807 -> OK
		INCR n -> -ERR by takes the counter out of range
		EXPIRE missing 10 -> 0
		SET e x -> OK
		PERSIST e -> 0
		EXPIRE e 100 -> 1
		TTL e -> 100
		EXPIRE e 200 NX -> 0
		EXPIRE e 200 XX -> 1
		EXPIRE e 100 GT -> 0
		PEXPIRE e 100500 LT -> 1
		PTTL e -> 100500
		EXPIRE e 1 YY -> -ERR EXPIRE has the options…
		EXPIRE e x -> -ERR expire time must be…
		PERSIST e -> 1
		TTL e -> -1
		EXPIRE e 0 -> 1
		EXISTS e -> 0
		INCR window -> 1
		EXPIRE window 60 -> 1
		INCR window -> 2
		TTL window -> 60
		SET fixed 0 EX 60 NX -> OK
		INCR fixed -> 1
		TTL fixed -> 60
		SET fixed 0 EX 60 NX -> nil
		SELECT 0 -> OK
		SELECT -1 -> -ERR DB index is out of range…
		RANDOMKEY -> -ERR unknown command "RANDOMKEY": use SCAN
		EVAL x 0 -> -ERR the script does not compile…
		NONSENSE -> -ERR unknown command "NONSENSE": this is not Redis…
		CONFIG GET save -> []
		COMMAND DOCS -> []
		CLIENT SETNAME me -> OK
		CLIENT GETNAME -> me
		HELLO 4 -> -NOPROTO…
		HELLO 2 -> [server clawd version…
		HELLO 3 -> [server clawd version…
		GET missing -> nil
	`)
	clock.advance(2 * time.Second)
	c.expect("EXISTS a -> 0")
	clock.advance(58 * time.Second)
	c.expect(`
		INCR window -> 1
		TTL window -> -1
		SET fixed 0 EX 60 NX -> OK
		INCR fixed -> 1
	`)
	if _, got := call[wire.Counter](t, "GET", n.HTTPAddr(), "/v1/kv/m", nil); got.Value != 0 {
		t.Error(got)
	}
	c.expect(`INCRBY m 5 -> 5`)
	if _, got := call[wire.Counter](t, "GET", n.HTTPAddr(), "/v1/kv/m", nil); got.Value != 5 {
		t.Errorf("the API reads %+v", got)
	}
	c.expect(`QUIT -> OK`)
	if got := c.reply(); got != io.EOF.Error() {
		t.Errorf("after QUIT: %s", got)
	}
}

func TestScan(t *testing.T) {
	t.Parallel()
	n := open(t, withRedis(t, "a"))
	c := dialRedis(t, n)
	want := map[string]bool{}
	for i := range 25 {
		c.do(fmt.Sprintf("SET user:%02d x", i))
		want[fmt.Sprintf("user:%02d", i)] = true
	}
	c.expect(`
		SET other x -> OK
		SCAN 0 MATCH user:0? COUNT 100 -> [0 [user:00 user:01 user:02 user:03 user:04 user:05 user:06 user:07 user:08 user:09]]
		SCAN 0 MATCH *:24 COUNT 100 -> [0 [user:24]]
		SCAN 0 TYPE hash COUNT 100 -> [0 []]
		SCAN 99 -> -ERR unknown cursor…
		SCAN x -> -ERR invalid cursor
		SCAN 0 COUNT 0 -> -ERR COUNT must be a positive number
		SCAN 0 MATCH -> -ERR syntax error in SCAN…
		SCAN 0 MATCH user:[^0-1][13] COUNT 100 -> [0 [user:21 user:23]]
	`)
	cursor, pages := "0", 0
	for cursor != "0" || pages == 0 { // each page on another connection, as clients with a pool do
		reply := strings.Trim(dialRedis(t, n).do("SCAN "+cursor+" MATCH user:*"), "[]")
		next, names, _ := strings.Cut(reply, " [")
		for _, name := range strings.Fields(names) {
			if !want[name] {
				t.Errorf("%s is listed twice, or does not match", name)
			}
			delete(want, name)
		}
		cursor = next
		pages++
	}
	if len(want) > 0 || pages != 3 {
		t.Errorf("%d pages, missing: %v", pages, want)
	}
}

// Replies come in the order of the commands, whatever they wait for.
func TestPipelines(t *testing.T) {
	t.Parallel()
	clock := testClock{start: time.Now()}
	o := withRedis(t, "a")
	o.Now = clock.now
	c := dialRedis(t, open(t, o))
	var script strings.Builder
	var want []string
	add := func(reply string, args ...string) {
		script.WriteString(redisCommand(args...))
		want = append(want, reply)
	}
	for i := range 2000 {
		add(strconv.Itoa(i+1), "INCR", "n")
		if i%100 == 0 {
			add("OK", "SET", "s", strconv.Itoa(i))
			add(strconv.Itoa(i), "GET", "s")
			add(strconv.Itoa(i+5), "INCRBY", "s", "5")
			add("OK", "SET", "s", "text")
			add("-ERR value is not an integer or out of range", "INCR", "s")
			add("1", "DEL", "s", "s")
			add(fmt.Sprintf("[0 100 %d -1 %d]", 99-i/100, 3600*(i/100+1)), "CL.THROTTLE", "agent", "99", "1", "3600")
		}
	}
	written := make(chan error, 1)
	go func() {
		_, err := io.WriteString(c, script.String())
		written <- err
	}()
	for i, w := range want {
		if got := c.reply(); got != w {
			t.Fatalf("reply %d: got %s, want %s", i, got, w)
		}
	}
	if err := <-written; err != nil {
		t.Fatal(err)
	}
}

func TestAPipelineOfEqualThrottlesIsDecidedAndCountedInOrder(t *testing.T) {
	t.Parallel()
	clock := testClock{start: time.Now()}
	o := withRedis(t, "a")
	o.Now = clock.now
	n := open(t, o)
	c := dialRedis(t, n)
	var script strings.Builder
	var want []string
	for i := range 150 {
		script.WriteString(redisCommand("CL.THROTTLE", "agent", "99", "1", "3600", "2"))
		if i < 50 {
			want = append(want, fmt.Sprintf("[0 100 %d -1 %d]", 98-2*i, 7200*(i+1)))
		} else {
			want = append(want, "[1 100 0 7200 360000]")
		}
		if i == 10 {
			script.WriteString(redisCommand("CL.THROTTLE", "..", "99", "1", "3600", "2") + redisCommand("SET", "k", "v"))
			want = append(want, "[0 100 98 -1 7200]", "OK")
		}
	}
	if _, err := io.WriteString(c, script.String()); err != nil {
		t.Fatal(err)
	}
	for i, w := range want {
		if got := c.reply(); got != w {
			t.Fatalf("reply %d: got %s, want %s", i, got, w)
		}
	}
	m := n.telemetry
	got := [...]float64{testutil.ToFloat64(m.Allowed), testutil.ToFloat64(m.AllowedTokens), testutil.ToFloat64(m.Denied), testutil.ToFloat64(m.InlineApplied)}
	if got != [...]float64{51, 102, 100, 151} {
		t.Errorf("allowed, their tokens, denied and inline are %v", got)
	}
}

func TestRedisNeedsAKey(t *testing.T) {
	t.Parallel()
	n := open(t, withRedis(t, "a"))
	waitReady(t, n)
	before := dialRedis(t, n)
	before.expect("SET a x -> OK")
	admin := firstKey(t, n)
	before.expect("GET a -> -NOAUTH…")

	by, _ := n.guard.Identify([]byte(admin.Key), access.Local, time.Now().UnixMilli())
	reader, err := n.service.Admin.CreateAPIKey(t.Context(), by, wire.NewAPIKey{Role: string(access.ReadOnly)})
	if err != nil {
		t.Fatal(err)
	}
	c := dialRedis(t, n)
	c.expect(`
		PING -> -NOAUTH…
		HELLO 3 -> -NOAUTH…
		AUTH wrong -> -WRONGPASS…
		HELLO 3 AUTH default wrong -> -WRONGPASS…
		AUTH default ` + reader.Key + ` -> OK
		GET a -> x
		SET a y -> -NOPERM forbidden: role read-only may not do this: use a key with one of the roles agent, consumer, tenant-admin, operator, admin
		CL.THROTTLE a 1 1 1 -> -NOPERM…
		HELLO 3 AUTH default ` + admin.Key + ` SETNAME me -> [server clawd…
		CL.THROTTLE a 1 1 1 -> [0 2 1 -1 1]
	`)
	if _, err := n.service.Admin.RevokeAPIKey(t.Context(), by, reader.ID); err != nil {
		t.Fatal(err)
	}
	late := dialRedis(t, n)
	late.expect("AUTH " + reader.Key + " -> -WRONGPASS…")

	// A client without a key cannot make the node buffer a long command.
	stranger := dialRedis(t, n)
	if _, err := io.WriteString(stranger, "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1000000\r\n"); err != nil {
		t.Fatal(err)
	}
	if got := stranger.reply(); !strings.Contains(got, "send AUTH before longer commands") {
		t.Errorf("got %s", got)
	}
	if got := stranger.reply(); got != io.EOF.Error() {
		t.Errorf("the connection continues: %s", got)
	}
}

func TestRedisAppliesQuotas(t *testing.T) {
	t.Parallel()
	clock := testClock{start: time.Now()}
	o := withRedis(t, "a")
	o.Now = clock.now
	n := open(t, o)
	waitReady(t, n)
	if _, _, err := n.service.PutTenant(t.Context(), "default", wire.NewTenant{Quota: wire.Quota{RequestsPerSecond: 10}}); err != nil {
		t.Fatal(err)
	}
	c := dialRedis(t, n)
	refused := 0
	for range 50 {
		if got := c.do("CL.THROTTLE a 1000 1000 1"); strings.HasPrefix(got, `-ERR tenant "default" has reached its quota of requests_per_second`) {
			refused++
		}
	}
	if refused < 30 || refused > 45 {
		t.Errorf("%d of 50 calls are refused at 10 a second", refused)
	}
}

// A page in a browser can send HTTP to any port of its machine, and choose the body.
func TestRedisIgnoresWebPages(t *testing.T) {
	t.Parallel()
	n := open(t, withRedis(t, "a"))
	c := dialRedis(t, n)
	if _, err := io.WriteString(c, "POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 40\r\n\r\n"+redisCommand("SET", "a", "x")); err != nil {
		t.Fatal(err)
	}
	if got := c.reply(); !strings.Contains(got, "Protocol error: expected '*', got 'P'") {
		t.Errorf("got %s", got)
	}
	dialRedis(t, n).expect("GET a -> nil")
}

func TestNodesShareWhatClientsOfRedisCount(t *testing.T) {
	t.Parallel()
	a := open(t, withRedis(t, "a"))
	b := open(t, withRedis(t, "b", a))
	waitReady(t, a, b)
	meet(t, a, b)
	onA, onB := dialRedis(t, a), dialRedis(t, b)
	for range 5 {
		onA.do("INCR visits")
		onB.do("INCR visits")
		onA.do("CL.THROTTLE agent 19 1 3600")
		onB.do("CL.THROTTLE agent 19 1 3600")
	}
	eventually(t, "both nodes have all visits", func() bool { return onA.do("GET visits") == "10" && onB.do("GET visits") == "10" })
	eventually(t, "both nodes know the whole consumption", func() bool {
		return strings.HasPrefix(onA.do("CL.THROTTLE agent 19 1 3600 0"), "[0 20 10 ") && strings.HasPrefix(onB.do("CL.THROTTLE agent 19 1 3600 0"), "[0 20 10 ")
	})
}

// A stop answers the commands that have arrived, and does not wait for idle connections.
func TestStoppingTheRedisListener(t *testing.T) {
	t.Parallel()
	n, err := Open(t.Context(), withRedis(t, "a"))
	if err != nil {
		t.Fatal(err)
	}
	waitReady(t, n)
	idle, busy := dialRedis(t, n), dialRedis(t, n)
	idle.expect("PING -> PONG")
	var script strings.Builder
	for range 500 {
		script.WriteString(redisCommand("INCR", "n") + redisCommand("GET", "n"))
	}
	if _, err := io.WriteString(busy, script.String()); err != nil {
		t.Fatal(err)
	}
	if got := busy.reply(); got != "1" {
		t.Fatal(got)
	}
	closed := make(chan error, 1)
	go func() { closed <- n.Close(context.Background()) }()
	for i := 1; i < 1000; i++ {
		if got, want := busy.reply(), strconv.Itoa(i/2+1); got != want {
			t.Fatalf("reply %d: got %s, want %s", i, got, want)
		}
	}
	for _, c := range []*redisConn{idle, busy} {
		if got := c.reply(); got != io.EOF.Error() {
			t.Errorf("the connection continues: %s", got)
		}
	}
	if err := <-closed; err != nil {
		t.Error(err)
	}
}
