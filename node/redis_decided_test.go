package node

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/faults"
	"github.com/openclaw/clawd/test/virtual"
)

// manyKeys is enough for each node to be the deciding node of some key.
const manyKeys = 16

// race sends the same commands to all connections before it reads a reply. It returns the last
// reply on each connection, sorted.
func race(clients []*redisConn, commands ...[]string) []string {
	for _, c := range clients {
		var text strings.Builder
		for _, args := range commands {
			text.WriteString(redisCommand(args...))
		}
		if _, err := io.WriteString(c, text.String()); err != nil {
			c.t.Fatal(err)
		}
	}
	last := make([]string, len(clients))
	for i, c := range clients {
		for range commands {
			last[i] = c.reply()
		}
	}
	slices.Sort(last)
	return last
}

func TestAWriteThatDependsOnAReadHasOneWinner(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		_, onA, onB := redisPair(t)
		const key = "KEY"
		words := func(text string) []string { return strings.Fields(text) }
		script := func(source string) [][]string { return [][]string{{"EVAL", source, "1", key, "NX"}} }
		for name, c := range map[string]struct {
			exists   bool
			commands [][]string
			want     string
		}{
			"NX":       {false, script(`return redis.call('SET', KEYS[1], 'me', 'PX', 600000, 'nx') and 1 or 0`), "0 1"},
			"computed": {false, script(`return redis.call('SET', KEYS[1], 'me', ARGV[1]) and 1 or 0`), "0 1"},
			"unpacked": {false, script(`return redis.call('SET', unpack({KEYS[1], 'me', 'NX'})) and 1 or 0`), "0 1"},
			"EXISTS":   {false, script(`return redis.call('EXISTS', KEYS[1]) < 1 and redis.call('SETEX', KEYS[1], 600, 'me') and 1 or 0`), "0 1"},
			"alias":    {false, script(`local call = redis.call return call('SETNX', KEYS[1], 'me')`), "0 1"},
			"pcall":    {true, script(`return redis.call('GET', KEYS[1]) and redis.pcall('DEL', KEYS[1]) or 0`), "0 1"},
			"bucket":   {false, script(`local n = (redis.call('GET', KEYS[1]) or 9) - 1 redis.call('SETEX', KEYS[1], 600, n) return n`), "7 8"},
			"no key":   {false, [][]string{{"EVAL", `return redis.call('SETNX', ARGV[1], 'me')`, "0", key}}, "0 1"},
			"GETDEL":   {true, [][]string{words("GETDEL KEY")}, "nil old"},
			"GETSET":   {true, [][]string{words("GETSET KEY new")}, "new old"},
			"GET":      {false, [][]string{words("SET KEY new NX GET")}, "new nil"},
			"MSETNX":   {false, [][]string{words("MSETNX KEY me")}, "0 1"},
			"MULTI":    {true, [][]string{{"MULTI"}, words("GET KEY"), words("DEL KEY"), {"EXEC"}}, "[nil 0] [old 1]"},
			"script in MULTI": {
				false, [][]string{{"MULTI"}, script(`return redis.call('SETNX', KEYS[1], 'me')`)[0], {"EXEC"}}, "[0] [1]",
			},
		} {
			for i := range manyKeys {
				own := fmt.Sprint(strings.ReplaceAll(name, " ", "-"), i)
				if c.exists {
					onA.expect("SET " + own + " old -> OK\nWAIT 1 0 -> 1")
				}
				var commands [][]string
				for _, args := range c.commands {
					args = slices.Clone(args)
					if at := slices.Index(args, key); at >= 0 {
						args[at] = own
					}
					commands = append(commands, args)
				}
				if got := strings.Join(race([]*redisConn{onA, onB}, commands...), " "); got != c.want {
					t.Errorf("%s: the replies are %s, want %s", own, got, c.want)
				}
			}
		}
	})
}

// decidesElsewhere reports whether a request needs another node for any of many keys. It asks which
// node has given the key its version.
func decidesElsewhere(t *testing.T, n *Node, send func(key string)) bool {
	t.Helper()
	for i := range manyKeys {
		key := fmt.Sprint(t.Name(), i)
		send(key)
		e, err := n.replica.KV.Get(n.now(), access.DefaultTenant, key)
		if err != nil {
			t.Fatal(err)
		}
		if e.Writer != n.id.node {
			return true
		}
	}
	return false
}

func TestOnlyWritesThatDependOnReadsLeaveTheirNode(t *testing.T) {
	script := func(source string) func(*redisConn, string) {
		return func(c *redisConn, key string) { c.eval("1", source+" return 1", key) }
	}
	commands := func(text string) func(*redisConn, string) {
		return func(c *redisConn, key string) { c.expect(strings.ReplaceAll(text, "KEY", key)) }
	}
	const check = `redis.call('GET', KEYS[1] .. 'other') redis.call('SET', KEYS[1], 'x') `
	for name, c := range map[string]struct {
		send   func(*redisConn, string)
		leaves bool
	}{
		"check":     {script(check), true},
		"XX":        {commands("SET KEY x -> OK\nSET KEY y XX -> OK"), true},
		"increment": {script(check + `redis.call('INCR', 'n')`), false},
		"protected": {script(check + `redis.pcall('INCRBYFLOAT', 'n', 1)`), false},
		"indirect":  {script(check + `local call = redis.call call('incr', 'n')`), false},
		"write":     {script(`redis.call('SET', KEYS[1], 'x', 'EX', tonumber('600'))`), false},
		"counts":    {commands("MULTI -> OK\nSET KEY x NX -> QUEUED\nINCR n -> QUEUED\nEXEC -> [OK…"), false},
		"blocks":    {commands("MULTI -> OK\nSET KEY x -> QUEUED\nPTTL KEY -> QUEUED\nEXEC -> [OK -1]"), false},
		"throttled": {commands("CL.THROTTLE KEY 0 1 600 -> [0…\nMULTI -> OK\nDEL KEY -> QUEUED\nSETNX KEY x -> QUEUED\nEXEC -> [1 1]"), false},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				a, onA, _ := redisPair(t)
				if leaves := decidesElsewhere(t, a, func(key string) { c.send(onA, key) }); leaves != c.leaves {
					t.Errorf("another node has written the key: %v", leaves)
				}
			})
		})
	}
}

func TestALimiterFindsItsOpenWindowWithoutTheDecidingNode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := openReady(t, withRedis(t, "a"))
		b := openReady(t, peered(t, "b", a))
		meet(t, a, b)
		programs := countPrograms(a, b)
		c := dialRedis(t, a)
		expectPrograms := func(key, reply string, want int32) {
			t.Helper()
			c.eval(reply, `return redis.call('EXISTS', KEYS[1]) < 1 and redis.call('SETEX', KEYS[1], 600, 0)`, key)
			if got := programs.Swap(0); got != want {
				t.Errorf("%s: deciding nodes have run %d programs, want %d", key, got, want)
			}
		}
		expectPrograms("window", "OK", 1)
		expectPrograms("window", "nil", 0)
		c.expect("INCR window -> 1\nSET lock token -> OK")
		expectPrograms("window", "nil", 0)
		expectPrograms("lock", "nil", 1) // another node may have released it
	})
}

// The limiter of Laravel opens its window with a script, and counts with a separate command.
func TestCountsAddUpInAWindowThatADecidedScriptHasOpened(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		_, onA, onB := redisPair(t)
		const add = `return redis.call('EXISTS', KEYS[1]) < 1 and redis.call('SETEX', KEYS[1], 600, 0)`
		for i := range manyKeys {
			key := fmt.Sprint("window", i)
			race([]*redisConn{onA, onB}, []string{"EVAL", add, "1", key}, []string{"INCR", key})
			eventually(t, "both nodes have both calls", func() bool { return onA.do("GET "+key) == "2" && onB.do("GET "+key) == "2" })
			if left := onA.do("TTL " + key); left[0] == '-' {
				t.Errorf("the window has the TTL %s", left)
			}
		}
	})
}

func TestALimiterDoesNotPauseAndALockGoesOnWhenANodeIsCutOff(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		links := faults.NewNetwork(testNetwork)
		var nodes []*Node
		for _, name := range []string{"a", "b", "c"} {
			o := withRedis(t, name, nodes...)
			o.Network = links.Host(name)
			nodes = append(nodes, openReady(t, o))
		}
		meet(t, nodes...)
		majority := []*redisConn{dialRedis(t, nodes[0]), dialRedis(t, nodes[1])}
		const lock = `return redis.call('SETNX', KEYS[1], 'me')`
		for i := range manyKeys {
			majority[0].eval("1", lock, fmt.Sprint("early", i))
		}
		majority[0].expect("WAIT 2 0 -> 2")
		links.Isolate("c", "a", "b")
		began := time.Now()
		for i := range manyKeys {
			majority[0].eval("1", `return redis.call('GET', KEYS[1]) or redis.call('INCR', KEYS[1])`, fmt.Sprint("calls", i))
		}
		if paused := time.Since(began); paused > time.Second { // of the bubble
			t.Errorf("the limiter has paused for %v", paused)
		}
		for i := range manyKeys {
			majority[1].eval("0", lock, fmt.Sprint("early", i))
			if got := race(majority, []string{"EVAL", lock, "1", fmt.Sprint("late", i)}); !slices.Equal(got, []string{"0", "1"}) {
				t.Errorf("the majority answers %v", got)
			}
		}
		links.Heal()
	})
}

func TestADecidedRequestKeepsTheStateOfItsConnection(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := openReady(t, withRedis(t, "a"))
		b := openReady(t, peered(t, "b", a)) // without a listener for Redis
		meet(t, a, b)
		c := dialRedis(t, a)
		c.expect("SELECT 3 -> OK\nHELLO 3 -> [server…")
		const take = `local v = redis.call('GET', KEYS[1] .. ':unnamed') redis.call('SET', KEYS[1], v) return v`
		digest := c.send("SCRIPT", "LOAD", take)
		large := strings.Repeat("x", wire.MaxValueBytes)
		for i := range manyKeys {
			key := fmt.Sprint("k", i)
			c.expect(strings.NewReplacer("KEY", key, "DIGEST", digest).Replace(`
			SET KEY:unnamed mine -> OK
			EVALSHA DIGEST 1 KEY -> mine
			GET KEY -> mine
			GETDEL KEY -> mine
			EXISTS KEY -> 0`))
			_, _ = io.WriteString(c, redisCommand("GETDEL", key))
			if line, err := c.r.ReadString('\n'); line != "_\r\n" {
				t.Errorf("RESP3 has the null %q, %v", line, err)
			}
			c.eval("late", `redis.call('SETNX', KEYS[1], 'x') error('late')`, key)
			c.expect("SETNX " + key + " " + large + " -> 1\nMULTI -> OK\nGETDEL " + key + " -> QUEUED")
			c.expect("SET " + key + " " + large + " -> QUEUED\nMGET " + key + " " + key + " -> QUEUED\nEXEC -> -ERR reply is longer than the 2 MiB…")
			if got := c.do("GETDEL " + key); got != large {
				t.Errorf("GETDEL of a large value: %.100s", got)
			}
		}
		c.expect("MULTI -> OK\nGET a -> QUEUED\nSET a " + large + " -> QUEUED\nSET b " + large + " -> QUEUED\nEXEC -> -ERR transaction both reads…")
	})
}

func TestADecidingNodeAppliesTheScopeOfTheClient(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := gatedOn(t, withRedis(t, "a"))
		meet(t, g.node, openReady(t, peered(t, "b", g.node)))
		scoped, whole := dialRedis(t, g.node), dialRedis(t, g.node)
		scoped.expect("AUTH " + g.issue(own, wire.NewAPIKey{Role: string(access.Consumer), KVPrefix: "mine/"}).Key + " -> OK")
		whole.expect("AUTH " + g.key(own, access.Consumer) + " -> OK\nSET other secret -> OK")
		for i := range manyKeys {
			key := fmt.Sprint("mine/", i)
			const lock = `redis.call('SETNX', KEYS[1], 'x') `
			for _, call := range []string{`'GET', 'other'`, `'EXISTS', 'other'`, `'DEL', 'other'`, `'SET', 'other', 1`} {
				scoped.eval("-NOPERM", lock+`return redis.call(`+call+`)`, key)
			}
			whole.eval("-NOPERM", lock+`return redis.call('SET', 'clawd/a', 1)`, key)
			whole.eval("-NOPERM", lock+`return redis.call('DEL', 'clawd/a')`, key)
			scoped.eval("1", `return `+lock, key)
			whole.expect("GET " + key + " -> x")
		}
	})
}

func TestAClusterRefusesUpdatesThatItCannotOrder(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		_, c, _ := redisPair(t)
		const lockAll = `for _, key in ipairs(KEYS) do if redis.call('EXISTS', key) == 1 then return 0 end end
			for _, key in ipairs(KEYS) do redis.pcall('SET', key, 'me') end return 1`
		c.eval("common hash tag", lockAll, "a", "b")
		c.eval("common hash tag", lockAll, "{x}a", "{y}b")
		c.eval("common hash tag", lockAll, "{}a", "{}b")
		c.expect("EXISTS a b {x}a {y}b -> 0")
		c.eval("1", lockAll, "{x}a", "{x}b")
		c.eval("OK", `return redis.call('MSET', KEYS[1], redis.call('GET', KEYS[1]) or 1, KEYS[2], 1)`, "read", "unread")
	})
}

// Scripts gather while the disk works. On a real disk, their number would depend on the speed of the machine, so the
// test gives each write a fixed duration of virtual time.
func TestPipelinedScriptsKeepTheirOrderAndShareFlushes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		onLateDisk := func(o Options) *Node {
			o.tuning.openStore = onto(lateDisk{storage.NewMemory()})
			return open(t, o)
		}
		a := onLateDisk(withRedis(t, "a"))
		b := onLateDisk(withRedis(t, "b", a))
		waitReady(t, a, b)
		meet(t, a, b)
		checkPipelinedScripts(t, a, dialRedis(t, a))
	})
}

func checkPipelinedScripts(t *testing.T, a *Node, c *redisConn) {
	t.Helper()
	const swap, many = `return redis.call('GETSET', KEYS[1], ARGV[1])`, 500
	var pipeline strings.Builder
	var want []string
	add := func(reply string, args ...string) {
		pipeline.WriteString(redisCommand(args...))
		want = append(want, reply)
	}
	add("OK", "SET", "a", "first")
	add("first", "EVAL", swap, "1", "a", "second")
	add("1", "SETNX", "b", "x")
	add("-NOSCRIPT", "EVALSHA", "none", "0")
	add("second", "GETDEL", "a")
	add("nil", "EVAL", swap, "1", "a", "third")
	add("third", "EVAL", `return redis.call('GET', KEYS[1])`, "1", "a")
	for i := range many {
		add("nil", "EVAL", swap, "1", fmt.Sprint("key", i), "x")
	}
	before := a.replica.Node.Durable()
	if _, err := io.WriteString(c, pipeline.String()); err != nil {
		t.Fatal(err)
	}
	for i := range want {
		if got := c.reply(); !strings.HasPrefix(got, want[i]) {
			t.Fatalf("command %d: got %s, want %s", i, got, want[i])
		}
	}
	if flushes := a.replica.Node.Durable() - before; flushes > many/3 { // this node decides half of the keys
		t.Errorf("%d scripts took %d flushes", many, flushes)
	}
}
