package node

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/test/faults"
	"github.com/openclaw/clawd/test/virtual"
)

// fill stores the keys PREFIX0000, PREFIX0001 and so on, and returns them.
func (c *redisConn) fill(prefix string, count int) (keys []string) {
	c.t.Helper()
	command := []string{"MSET"}
	for i := range count {
		keys = append(keys, fmt.Sprintf("%s%04d", prefix, i))
		command = append(command, keys[i], "x")
	}
	if got := c.send(command...); got != "OK" {
		c.t.Fatal(got)
	}
	return keys
}

func TestCommandsAboutAllKeysStayInTheirDatabaseTenantAndScope(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := gatedOn(t, withRedis(t, "a"))
		dial := func(key string) *redisConn {
			c := dialRedis(t, g.node)
			c.expect("AUTH " + key + " -> OK")
			return c
		}
		whole, other := dial(g.key(own, access.Consumer)), dial(g.key(foreign, access.Consumer))
		scoped := dial(g.issue(own, wire.NewAPIKey{Role: string(access.Consumer), KVPrefix: "mine/"}).Key)
		other.expect("SELECT 1 -> OK\nSET page x -> OK")
		whole.expect("MSET mine/a x session x -> OK\nSELECT 11 -> OK\nSET page x -> OK\nSELECT 1 -> OK\nINCR mine/n -> 1")
		pages := whole.fill("page", 2500) // several pages of the store
		if got, want := whole.do("KEYS page*"), "["+strings.Join(pages, " ")+"]"; got != want {
			t.Errorf("KEYS lists %.100s", got)
		}
		whole.expect("DBSIZE -> 2501\nKEYS *249[89] -> [page2498 page2499]\nKEYS none -> []\nFLUSHDB NOW -> -ERR syntax error…")
		dial(g.key(own, access.ReadOnly)).expect("SELECT 1 -> OK\nDBSIZE -> 2501\nFLUSHDB -> -NOPERM…")
		scoped.expect(`
		KEYS * -> [mine/a]
		FLUSHDB -> OK
		DBSIZE -> 0
		SELECT 1 -> OK
		DBSIZE -> 1`)
		whole.expect(`
		FLUSHDB ASYNC -> OK
		DBSIZE -> 0
		INCR mine/n -> 1
		SELECT 11 -> OK
		KEYS * -> [page]
		SELECT 0 -> OK`)
		refusal := whole.do("FLUSHDB")
		for _, remedy := range []string{"database 1", "--kv-prefix", "--redis-allow-flushdb"} {
			if !strings.Contains(refusal, remedy) {
				t.Errorf("%s does not name %s", refusal, remedy)
			}
		}
		whole.expect("KEYS * -> [session]")
		other.expect("KEYS * -> [page]")
		eventually(t, "the status shows the refusal, which Laravel and Rails hide", func() bool {
			return slices.ContainsFunc(g.node.health.Checks(), func(c wire.HealthCheck) bool { return strings.Contains(c.Detail, "FLUSHDB") })
		})
	})
}

func TestFlushSparesTheKeysOfTheNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := withRedis(t, "a")
		o.Gateways.RedisAllowFlush = true
		n := openReady(t, o)
		for _, key := range []string{wire.WarningPrefix + "a", "rest"} {
			if _, err := n.service.Store.PutKey(t.Context(), put(key, "x")); err != nil {
				t.Fatal(err)
			}
		}
		dialRedis(t, n).expect(`
		KEYS * -> [rest]
		SCAN 0 -> [0 [clawd/warnings/a rest]]
		FLUSHDB -> OK
		DBSIZE -> 0
		KEYS clawd/* -> [clawd/warnings/a]`)
	})
}

func TestFlushDeletesKeysThatOnlyAPeerHas(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		links := faults.NewNetwork(testNetwork)
		start := func(name string, join ...*Node) (*Node, *redisConn) {
			o := withRedis(t, name, join...)
			o.Network, o.PullInterval = links.Host(name), 10*time.Minute
			n := openReady(t, o)
			c := dialRedis(t, n)
			c.expect("SELECT 1 -> OK")
			return n, c
		}
		a, onA := start("a")
		b, onB := start("b", a)
		meet(t, a, b)
		links.Cut("a", "b")
		onA.expect("SET page old -> OK\nWAIT 1 50 -> 0")
		links.Heal()
		onB.expect("EXISTS page -> 0\nFLUSHDB -> OK\nWAIT 1 0 -> 1")
		onA.expect("EXISTS page -> 0")
	})
}

func TestInfoCountsInTheBackgroundForTheWholeTenant(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := gatedOn(t, withRedis(t, "a"))
		dial := func(key string) *redisConn {
			c := dialRedis(t, g.node)
			c.expect("AUTH " + key + " -> OK")
			return c
		}
		c, other := dial(g.key(own, access.Consumer)), dial(g.key(foreign, access.Consumer))
		scoped := dial(g.issue(own, wire.NewAPIKey{Role: string(access.Consumer), KVPrefix: "mine/"}).Key)
		other.expect("SET foreign x -> OK")
		c.fill("page", 1500)
		c.expect("INCR n -> 1\nDEL page0000 -> 1\nSELECT 20 -> OK\nSET session x EX 1000 -> OK")
		shows := func(lines ...string) func() bool {
			return func() bool {
				info := c.do("INFO")
				return !slices.ContainsFunc(lines, func(line string) bool { return !strings.Contains(info, "\n"+line) })
			}
		}
		if !shows("clawd_keyspace:counting\r", "connected_clients:2\r", "total_commands_processed:7\r", "used_memory:", "loading:0\r")() {
			t.Errorf("the first INFO lacks a line, or has waited for the keys. The second is %s", c.do("INFO"))
		}
		eventually(t, "INFO has the keys", shows("db0:keys=1500,expires=0,avg_ttl=0\r", "db20:keys=1,expires=1,avg_ttl=99"))
		c.expect("CONFIG GET databases -> [databases 21]\nINFO replication -> # Replication…\nFLUSHDB -> OK\nSET a x -> OK")
		eventually(t, "INFO has the change", shows("db20:keys=1,expires=0,"))

		for _, reader := range []*redisConn{scoped, dial(g.key(own, access.Metrics))} {
			info := reader.do("INFO")
			if !strings.Contains(info, "redis_version:") || regexp.MustCompile("keys|clients|memory|commands").MatchString(info) {
				t.Errorf("a caller that may not read the whole tenant gets %s", info)
			}
			reader.expect("CONFIG GET data* -> [databases 16]")
			reader.expect("QUIT -> OK")
		}
		eventually(t, "INFO has the closed connections", shows("connected_clients:1\r", "total_connections_received:3\r"))
	})
}
