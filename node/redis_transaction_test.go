package node

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/test/virtual"
)

// send is do for arguments with spaces.
func (c *redisConn) send(args ...string) string {
	c.t.Helper()
	if _, err := io.WriteString(c, redisCommand(args...)); err != nil {
		c.t.Fatal(err)
	}
	return c.reply()
}

// eval runs a script with keys, and expects a reply that contains want.
func (c *redisConn) eval(want, source string, keys ...string) {
	c.t.Helper()
	if got := c.send(append([]string{"EVAL", source, string(rune('0' + len(keys)))}, keys...)...); !strings.Contains(got, want) {
		c.t.Errorf("%.80s: got %.200s, want %s", source, got, want)
	}
}

// frozenRedis returns a connection to a node whose clock only the test advances.
func frozenRedis(t *testing.T) (*Node, *redisConn, *testClock) {
	clock := &testClock{start: time.Now()}
	o := withRedis(t, "a")
	o.Now = clock.now
	n := open(t, o)
	waitReady(t, n)
	return n, dialRedis(t, n), clock
}

func TestARefusedTransactionChangesNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		_, c, _ := frozenRedis(t)
		c.expect(`
		CL.THROTTLE t 9 1 60 -> [0 10 9…
		MULTI -> OK
		INCR a -> QUEUED
		EXPIRE a 60 -> QUEUED
		TTL a -> QUEUED
		EXEC -> [1 1 60]
		MULTI -> OK
		INCR a -> QUEUED
		DEL t -> QUEUED
		DISCARD -> OK`)
		for _, refused := range []string{"ZADD z 1 a", "INCR", "CL.THROTTLE t 9 1 60", "SELECT 1", "AUTH x", "WAIT 0 0", "WATCH a"} {
			c.expect("MULTI -> OK\nINCR a -> QUEUED\n" + refused + " -> -ERR…\nINCR a -> QUEUED\nEXEC -> -EXECABORT…")
		}
		c.expect(`
		WATCH a -> -ERR WATCH is not supported…
		MULTI -> OK
		INCR a -> QUEUED
		EXEC -> -EXECABORT…
		MULTI -> OK
		INCR a -> QUEUED
		DEL t -> QUEUED
		EVAL redis.call('INCR','a');error('late') 0 -> QUEUED
		EXEC -> -EXECABORT Transaction discarded because a script failed…
		GET a -> 1
		CL.THROTTLE t 9 1 60 0 -> [0 10 9…`)

		value := strings.Repeat("x", wire.MaxValueBytes)
		c.expect("MULTI -> OK\nINCR a -> QUEUED")
		last := ""
		for range 8 {
			last = c.send("SET", "large", value)
		}
		if !strings.Contains(last, "transaction is longer than 8 MiB") {
			t.Errorf("got %s", last)
		}
		c.expect("EXEC -> -EXECABORT…\nSET large " + value + " -> OK")
		c.expect("MULTI -> OK\nINCR a -> QUEUED\nMGET large large large large large -> QUEUED\nEXEC -> -ERR reply is longer than 4 " +
			"MiB…\nGET a -> 1")
		if got := c.do("MGET large large large large large"); len(got) != 5*len(value)+6 {
			t.Errorf("MGET on its own: got %.100s", got)
		}
	})
}

func TestATransactionOverAQuotaChangesNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, c, clock := frozenRedis(t)
		if _, _, err := n.service.PutTenant(t.Context(), "default", wire.NewTenant{Quota: wire.Quota{RequestsPerSecond: 10}}); err != nil {
			t.Fatal(err)
		}
		c.expect("EXISTS" + strings.Repeat(" a", 100) + " -> 0\nMULTI -> OK\nINCR a -> -ERR tenant…")
		clock.advance(time.Minute)
		c.expect("INCR a -> QUEUED\nEXEC -> -EXECABORT…\nGET a -> nil")
		clock.advance(time.Minute)
		c.eval("1", `for i = 1, 100 do redis.call('GET', 'a') end return 1`)
		c.expect("GET a -> -ERR tenant…") // each command of a script counts
	})
}

func TestAFailedScriptChangesNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		_, c, _ := frozenRedis(t)
		const count = `redis.call('INCR', KEYS[1]) `
		c.expect("SET text x -> OK")
		c.eval("stopped after 100000 instructions", count+`while true do end`, "a")
		c.eval("stopped after it allocated 4 MiB", count+`return ('x'):rep(1e9)`, "a")
		c.eval("may have 16384", count+strings.Repeat(" ", 1<<20-100), "a")
		c.eval("is not an integer", count+`redis.call('INCR', 'text')`, "a")
		c.eval("choose the fixed window", count+`if false then redis.call('ZADD', 'z', 1, 1) end`, "a")
		c.eval("a script cannot call MULTI", count+`redis.call(('multi'):lower())`, "a")
		c.expect(`
		EVAL_RO return(redis.call('INCR','a')) 0 -> -ERR command writes…
		GET a -> nil`)
		c.eval("[1 -ERR value is not an integer", `return {redis.call('INCR', 'a'), redis.pcall('INCR', 'text')}`)
		c.eval("OK", `return redis.call('SET', 'a', redis.call('GET', 'a') + 1)`) // one node can do that atomically
		c.expect("GET a -> 2")
	})
}

func TestScopesHoldInTransactionsAndScripts(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := gatedOn(t, withRedis(t, "a"))
		dial := func(key string) *redisConn {
			c := dialRedis(t, g.node)
			c.expect("AUTH " + key + " -> OK")
			return c
		}
		whole := dial(g.key(own, access.Consumer))
		scoped := g.issue(own, wire.NewAPIKey{Role: string(access.Consumer), Agents: "bot*", KVPrefix: "mine/"})
		c := dial(scoped.Key)
		whole.expect("SET other secret -> OK\nCL.THROTTLE user 0 1 3600 -> [0…")
		for _, call := range []string{
			`'GET', 'other'`, `'MGET', 'mine/a', 'other'`, `'MSET', 'mine/a', 1, 'other', 1`, `'DEL', 'bot'`, `'GETDEL', 'oth' .. 'er'`,
		} {
			c.eval("-NOPERM", `redis.call('INCR', KEYS[1]) return redis.call(`+call+`)`, "mine/a")
		}
		whole.eval("-NOPERM", `return redis.call('SET', 'clawd/scripts/a', 1)`)
		dial(g.key(own, access.ReadOnly)).eval("-NOPERM", `return redis.call('DEL', 'other')`)
		const allowN = "f52a5b566060d79fd321d695df55bc918339c4aa" // of redis_rate
		dial(g.key(own, access.ReadOnly)).expect("EVALSHA " + allowN + " 1 bot 5 5 60 1 -> -NOPERM…")
		c.expect(`
		MULTI -> OK
		INCR mine/a -> QUEUED
		DEL other -> -NOPERM…
		EXEC -> -EXECABORT…
		EXISTS mine/a -> 0
		DEL user -> -NOPERM…
		SCRIPT FLUSH -> -NOPERM…
		EVALSHA ` + allowN + ` 1 user 5 5 60 1 -> -NOPERM…
		EVALSHA ` + allowN + ` 1 bot 5 5 3600 1 -> [1 4 -1…
		DEL bot -> 1
		SELECT 1 -> OK
		GET other -> -NOPERM…
		INCR mine/a -> 1
		MULTI -> OK
		INCR mine/b -> QUEUED`)
		g.expect(http.StatusNoContent, "DELETE", "/v1/keys/"+scoped.ID, "", g.key(own, access.Admin), nil)
		if got := c.do("EXEC"); strings.HasPrefix(got, "[") { // an error, or the node has closed the connection
			t.Errorf("EXEC with a revoked key: %s", got)
		}
		whole.expect("GET other -> secret\nCL.THROTTLE user 0 1 3600 -> [1…\nSELECT 1 -> OK\nMGET mine/a mine/b -> [1 nil]")

		name := whole.send("SCRIPT", "LOAD", "return 7")
		dial(g.key(foreign, access.Consumer)).expect("EVALSHA " + name + " 0 -> -NOSCRIPT…\nSCRIPT FLUSH -> OK")
		whole.expect("EVALSHA " + name + " 0 -> 7")
	})
}

func TestThrottledKeysAreKeys(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, c, clock := frozenRedis(t)
		c.expect(`
		CL.THROTTLE k 4 5 500 5 -> [0 5 0 -1 500]
		CL.THROTTLE k 4 5 500 -2 -> [0 5 2 -1 300]
		EXISTS k -> 1
		TTL k -> 300
		TYPE k -> string
		DEL k k -> 1
		EXISTS k -> 0
		DEL k -> 0
		CL.THROTTLE k 4 5 500 -9 -> [0 5 5 -1 0]
		CL.THROTTLE k 4 5 500 -> [0 5 4 -1 100]
		SELECT 1 -> OK
		CL.THROTTLE k 4 5 500 2 -> [0 5 3 -1 200]`)
		clock.advance(200 * time.Second)
		c.expect("TTL k -> -2\nSELECT 0 -> OK")
		long := strings.Repeat("x", 5000)
		for _, key := range []string{long + "1", long + "2", "ip:\x0a\x00", "ip:\xc0\xa8", "", ".", "ock_0123456789abcdef_" + long[:43]} {
			throttle := func() string { return c.send("CL.THROTTLE", key, "0", "1", "3600")[:2] }
			if got := throttle() + throttle() + c.send("DEL", key) + throttle(); got != "[0[11[0" {
				t.Errorf("%.20q: got %s", key, got)
			}
		}
		// DEL must not fill the limit of a stored policy.
		c.expect("CL.THROTTLE bot 4 5 500 -> [0 5 4…")
		policy := map[string]any{"match": "bot", "capacity": 2, "refill_rate": 1, "interval_seconds": 3600}
		if status, _ := call[map[string]any](t, "PUT", n.HTTPAddr(), "/v1/policies/bot", policy); status != http.StatusCreated {
			t.Fatal(status)
		}
		c.expect("CL.THROTTLE bot 4 5 500 2 -> [0 2 0…\nDEL bot -> 1\nCL.THROTTLE bot 4 5 500 -> [1 2 0…")
	})
}

func TestScriptsAndWaitOnACluster(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, withRedis(t, "a"))
		b := open(t, withRedis(t, "b", a))
		waitReady(t, a, b)
		meet(t, a, b)
		onA, onB := dialRedis(t, a), dialRedis(t, b)
		onA.expect("SET k old -> OK\nWAIT 1 0 -> 1")
		onB.expect("GET k -> old\nSET k new -> OK\nWAIT 1 0 -> 1")
		onA.expect("GET k -> new\nEXPIRE k 5000 -> 1\nWAIT 1 0 -> 1\nINCRBYFLOAT f 1.5 -> 1.5\nDEL f -> 1\nWAIT 1 0 -> 1")
		onB.expect("PERSIST k -> 1")

		name := onA.send("SCRIPT", "LOAD", "return 7")
		onA.expect("WAIT 1 0 -> 1")
		onB.expect("EVALSHA " + name + " 0 -> 7\nSCAN 0 -> [0 [k]]")

		// These scripts begin on the receiving node, and that run leaves no increment behind.
		onA.eval("2", `local n = redis.call('GET', KEYS[1]) or redis.call('INCR', KEYS[1]) pcall(redis.call, 'SET', KEYS[1], n + 1) return n + 1`, "n")
		onA.eval("nil", `if redis.call('DECRBY', KEYS[1], 3) < 0 then redis.call('SET', KEYS[1], 0) end`, "n")
		onA.expect("GET n -> 0")

		// Both nodes begin these windows with the count 1.
		const django = ":1:rl:0123456789abcdef0123456789abcdef"
		for _, c := range []*redisConn{onA, onB} {
			c.eval("1", `if redis.call('GET', KEYS[1]) then redis.call('INCR', KEYS[1]) else redis.call('SET', KEYS[1], 1, 'EX', 5000) end return 1`,
				"w")
			if c.do("SET "+django+" 1 NX EX 5000") != "OK" {
				c.do("INCR " + django)
			}
			c.do("SET flag 1 NX EX 5000")
		}
		counts := "MGET w " + django + " flag"
		eventually(t, "the windows have both calls, and the flag is a value", func() bool {
			return onA.do(counts) == "[2 2 1]" && onB.do(counts) == "[2 2 1]"
		})
	})
}

func TestInlineCommands(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		_, c, _ := frozenRedis(t)
		if _, err := io.WriteString(c, "PING\r\n\r\n*-1\r\nset a  b\nGET a\r\n"); err != nil {
			t.Fatal(err)
		}
		if got := c.reply() + c.reply() + c.reply(); got != "PONGOKb" {
			t.Errorf("got %s", got)
		}
	})
}

func TestACallerThatCannotWriteDoesNotWaitForWrites(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := gatedOn(t, withRedis(t, "a"))
		reader := dialRedis(t, g.node)
		reader.expect("AUTH " + g.key(own, access.ReadOnly) + " -> OK")
		_, err := g.node.service.Store.Transact(own, func(api.Transaction) error { // holds the lock for writes
			reader.eval("nil", `return redis.call('GET', KEYS[1])`, "a")
			reader.expect("MGET a b -> [nil nil]\nMULTI -> OK\nGET a -> QUEUED\nEXEC -> [nil]")
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}

// A script runs in a transaction. This one lasts until the other tenant has its answers.
func TestAScriptDelaysOnlyItsTenant(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := gatedOn(t, withRedis(t, "a"))
		other := dialRedis(t, g.node)
		other.expect("AUTH " + g.key(foreign, access.Consumer) + " -> OK")
		_, err := g.node.service.Store.Transact(own, func(tx api.Transaction) error {
			_, err := tx.Increment("a", 1)
			other.eval("1", `return redis.call('INCR', KEYS[1])`, "a")
			other.expect("CL.THROTTLE a 0 1 1 -> [0…")
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}
