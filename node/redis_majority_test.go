package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/openclaw/clawd/test/virtual"
)

func TestWithoutAMajorityRedisServesLimitersAndGrantsNoLock(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := []*Node{openReady(t, withRedis(t, "a"))}
		for _, name := range []string{"b", "c"} {
			n, err := Open(t.Context(), peered(t, name, nodes...))
			if err != nil {
				t.Fatal(err)
			}
			nodes = append(nodes, n)
		}
		waitReady(t, nodes...)
		meet(t, nodes...)
		c := dialRedis(t, nodes[0])
		c.expect("SET held mine EX 9000 -> OK\nSET code 123456 -> OK\nSET began 5 -> OK\nWAIT 2 0 -> 2")
		crash(t, nodes[1])
		crash(t, nodes[2])
		eventually(t, "the node is alone", func() bool {
			alive, _ := nodes[0].peers.Count()
			return alive == 0
		})
		c = dialRedis(t, nodes[0])

		const refusal = "clawd members forget"
		for _, command := range []string{
			"SET lock mine NX EX 60", "SET lock 1 NX EX 60", "SETNX lock mine", "MSETNX lock mine", "SET held yours XX", "GETSET held yours", "GETDEL code",
		} {
			if got := c.do(command); !strings.HasPrefix(got, "-TRYAGAIN") || !strings.Contains(got, refusal) {
				t.Errorf("%s: got %s", command, got)
			}
		}
		c.expect("MULTI -> OK\nGET began -> QUEUED\nSET began 6 -> QUEUED\nEXEC -> -TRYAGAIN…")
		for _, script := range [][2]string{
			{"lock", `return redis.call('SET', KEYS[1], 'mine', 'NX')`},
			{"lock", `return redis.call('SET', KEYS[1], 1, 'NX')`},
			{"lock", `return redis.call('EXISTS', KEYS[1]) < 1 and redis.call('SETEX', KEYS[1], 600, 'mine')`},
			{"lock", `return redis.call('SET', KEYS[1], redis.call('INCR', 'token'), 'NX')`},
			{"held", `return redis.call('GET', KEYS[1]) == 'mine' and redis.call('PEXPIRE', KEYS[1], 1)`},
			{"held", `return redis.call('GET', KEYS[1]) == 'mine' and redis.call('SET', KEYS[1], 0)`},
			{"code", `return redis.call('GET', KEYS[1]) and redis.call('DEL', KEYS[1])`},
		} {
			c.eval(refusal, script[1], script[0])
		}
		c.expect("MGET lock token held code began -> [nil nil mine 123456 5]")

		c.expect("SET window 0 NX EX 60 -> OK\nINCR window -> 1")
		c.expect(fmt.Sprintf("SET :1:rl:%032d 1 NX EX 60 -> OK", 0))
		for _, script := range [][2]string{
			{"laravel", `return redis.call('EXISTS', KEYS[1]) < 1 and redis.call('SETEX', KEYS[1], 600, 1700000000)`},
			{"bucket", `return redis.call('SETEX', KEYS[1], 600, (redis.call('GET', KEYS[1]) or 9) - 0.5)`},
			{"bucket", `return redis.call('SETEX', KEYS[1], 600, redis.call('GET', KEYS[1]) / 1e6)`},
			{"began", `redis.call('INCR', 'calls') return redis.call('SET', KEYS[1], redis.call('GET', KEYS[1]) + 60)`},
		} {
			c.eval("OK", script[1], script[0])
		}
	})
}
