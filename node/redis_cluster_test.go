package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/virtual"
)

func redisPair(t *testing.T) (a *Node, onA, onB *redisConn) {
	a = open(t, withRedis(t, "a"))
	b := open(t, withRedis(t, "b", a))
	waitReady(t, a, b)
	meet(t, a, b)
	return a, dialRedis(t, a), dialRedis(t, b)
}

// Each node gets its calls before it can have heard of those of the other one.
func TestFirstCountsOfAllNodesAddUp(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		_, onA, onB := redisPair(t)
		const keys = 20
		windows := []struct{ script, want string }{
			{`if redis.call('TTL', KEYS[1]) < 0 then redis.call('SET', KEYS[1], 7, 'EX', 500) else redis.call('INCRBY', KEYS[1], 7) end`, "14"},
			{`if redis.call('GET', KEYS[1]) then redis.call('INCRBY', KEYS[1], -7) else redis.call('SETEX', KEYS[1], 500, 100 - 7) end`, "86"},
			{`if not redis.call('SET', KEYS[1], 99, 'NX') then redis.call('DECR', KEYS[1]) end redis.call('EXPIRE', KEYS[1], 500)`, "98"},
			{`redis.call('SET', KEYS[1], 100, 'EX', 500, 'NX') redis.call('DECRBY', KEYS[1], 7)`, "86"},
			{`redis.call('INCRBYFLOAT', KEYS[1], '0.75')`, "1.5"},
		}
		var batch strings.Builder
		read, want := "MGET", []string{}
		for i, w := range windows {
			for k := range keys {
				key := string([]byte{'a' + byte(i), 'a' + byte(k)})
				batch.WriteString(redisCommand("EVAL", w.script, "1", key))
				read += " " + key
				want = append(want, w.want)
			}
		}
		for _, c := range []*redisConn{onA, onB} {
			if _, err := c.Write([]byte(batch.String())); err != nil {
				t.Fatal(err)
			}
		}
		for _, c := range []*redisConn{onA, onB} {
			for range want {
				if got := c.reply(); got != "nil" {
					t.Fatalf("got %s", got)
				}
			}
		}
		all := "[" + strings.Join(want, " ") + "]"
		eventually(t, "both nodes have both calls", func() bool { return onA.do(read) == all && onB.do(read) == all })
		onA.expect("INCR ea -> -ERR value is not an integer…\nINCRBYFLOAT ea 5e-1 -> 2\nINCR ea -> 3\nINCRBYFLOAT ea x -> -ERR value is not a valid…")
	})
}

func TestARefusedScriptIsShownToTheOperator(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a, onA, _ := redisPair(t)
		onA.eval("several of the keys", `redis.call('SETNX', KEYS[1], 'x') redis.call('SETNX', KEYS[2], 'x')`, "k", "other")
		eventually(t, "the status names the client", func() bool {
			return slices.ContainsFunc(a.health.Checks(), func(c wire.HealthCheck) bool {
				return c.Name == "redis" && strings.Contains(c.Detail, onA.LocalAddr().String()) && strings.Contains(c.Detail, "overwrites")
			})
		})
	})
}

// This test needs real time, because calls gather while the disk works.
func TestPipelinedConditionsKeepTheirOrderAndShareFlushes(t *testing.T) {
	t.Parallel()
	a, onA, _ := redisPair(t)
	steps := [][2]string{
		{"SET a 1 NX", "OK"},
		{"SETNX b 1", "1"},
		{"SETNX a 2", "0"},
		{"NONSENSE", "ERR"},
		{"SET c 1 NX", "OK"},
		{"GET c", "1"},
		{"SET d 1 NX", "OK"},
		{"DEL d", "1"},
		{"SET d 2 NX", "OK"},
		{"SET b 2 NX", "nil"},
		{"MGET a b d", "[1 1 2]"},
	}
	const many = 1000
	for i := range many {
		steps = append(steps, [2]string{fmt.Sprintf("SET key%d x NX", i), "OK"})
	}
	var pipeline strings.Builder
	for _, step := range steps {
		pipeline.WriteString(redisCommand(strings.Fields(step[0])...))
	}
	before := a.replica.Node.Durable()
	if _, err := onA.Write([]byte(pipeline.String())); err != nil {
		t.Fatal(err)
	}
	for _, step := range steps {
		if got := onA.reply(); !strings.HasPrefix(strings.TrimLeft(got, "+-"), step[1]) {
			t.Fatalf("%s: got %s, want %s", step[0], got, step[1])
		}
	}
	if flushes := a.replica.Node.Durable() - before; flushes > many/3 { // this node decides half of the keys
		t.Errorf("%d conditions took %d flushes", many, flushes)
	}
}
