package node

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/test/virtual"
)

// windowsWithStarts is a limiter in the style of LiteLLM. Each pair of keys has the start of a
// window and its count. The argument is the time.
const windowsWithStarts = `
local now, counts = tonumber(ARGV[1]), {}
for i = 1, #KEYS, 2 do
	local start = redis.call('GET', KEYS[i])
	if not start or now - tonumber(start) >= 60 then
		redis.call('SET', KEYS[i], tostring(now))
		redis.call('SET', KEYS[i + 1], 1)
		redis.call('EXPIRE', KEYS[i], 600)
		redis.call('EXPIRE', KEYS[i + 1], 600)
		table.insert(counts, 1)
	else
		table.insert(counts, redis.call('INCR', KEYS[i + 1]))
	end
end
return counts`

// countPrograms returns the number of programs that the nodes run as deciding nodes.
func countPrograms(nodes ...*Node) *atomic.Int32 {
	programs := new(atomic.Int32)
	for _, n := range nodes {
		run := n.service.Store.RunProgram
		n.service.Store.RunProgram = func(tenant string, program []byte, tx api.Transaction) ([]byte, bool, error) {
			programs.Add(1)
			return run(tenant, program, tx)
		}
	}
	return programs
}

func dialEach(t *testing.T, nodes []*Node) (clients []*redisConn) {
	for _, n := range nodes {
		clients = append(clients, dialRedis(t, n))
	}
	return clients
}

// awaitAllWrites returns when each node has the writes of all clients, and its corrections of them.
func awaitAllWrites(clients []*redisConn) {
	for range 2 {
		race(clients, []string{"WAIT", fmt.Sprint(len(clients) - 1), "0"})
	}
}

func TestALimiterNeedsTheDecidingNodeOnlyToReplaceItsWindow(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := redisTrio(t, RedisAsyncCounters)
		programs, clients := countPrograms(nodes...), dialEach(t, nodes)
		for i := range manyKeys {
			keys := strings.Fields(strings.ReplaceAll("{userN}:start {userN}:calls {teamN}:start {teamN}:calls", "N", fmt.Sprint(i)))
			for _, step := range []struct {
				now, want string
				programs  int32
			}{
				{"1000", "[1000 3 1000 3]", 0},
				{"1030", "[1000 6 1000 6]", 0},
				{"1060", "[1060 3 1060 3]", 3},
				{"1061", "[1060 6 1060 6]", 0},
			} {
				replies := race(clients, slices.Concat([]string{"EVAL", windowsWithStarts, "4"}, keys, []string{step.now}))
				awaitAllWrites(clients)
				if got := race(clients, append([]string{"MGET"}, keys...)); !slices.Equal(got, slices.Repeat([]string{step.want}, 3)) {
					t.Errorf("at %s: the nodes have %v after the replies %v, want %s", step.now, got, replies, step.want)
				}
				if got := programs.Swap(0); got != step.programs {
					t.Errorf("at %s: deciding nodes have run %d programs, want %d", step.now, got, step.programs)
				}
			}
			if left := clients[0].do("TTL " + keys[0]); left[0] == '-' {
				t.Errorf("the start has the TTL %s", left)
			}
		}
	})
}

func TestOnlyTheNumbersThatAScriptIncrementsAddUp(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := redisTrio(t, RedisAsyncCounters)
		programs, clients := countPrograms(nodes...), dialEach(t, nodes)
		const open = `local n = redis.call('GET', KEYS[1]) if not n then redis.call('SET', KEYS[1], `
		for name, c := range map[string]struct{ source, want string }{
			"time":     {`redis.call('SET', KEYS[1], 1700000000, 'NX', 'EX', 600) redis.call('INCR', KEYS[2])`, "1700000000"},
			"fraction": {`redis.call('SET', KEYS[1], '1700000000.5', 'NX', 'EX', 600) redis.call('INCR', KEYS[2])`, "1700000000.5"},
			"flag":     {`redis.call('INCR', KEYS[2]) redis.call('SET', KEYS[1], 1, 'EX', 600)`, "1"},
			"denied":   {open + `1700000000, 'EX', 600) elseif n + 0 < 0 then redis.call('INCR', KEYS[2]) end`, "1700000000"},
			"used-up":  {open + `60, 'EX', 600) elseif n + 60 <= 100 then redis.call('INCRBY', KEYS[1], 60) end`, "180"},
			"only-one": {open + `1, 'EX', 600) elseif n + 0 < 1 then redis.call('INCR', KEYS[1]) end`, "3"},
			"float":    {open + `2, 'EX', 600) else redis.call('INCRBYFLOAT', KEYS[1], 2) redis.call('INCR', KEYS[2]) end`, "6"},
			"after":    {`redis.call('INCR', KEYS[2]) if not redis.call('SET', KEYS[1], 1, 'NX') then redis.call('INCR', KEYS[1]) end`, "3"},
		} {
			race(clients, []string{"EVAL", c.source, "2", name, name + ":calls"})
			awaitAllWrites(clients)
			if got := race(clients, []string{"GET", name}); !slices.Equal(got, slices.Repeat([]string{c.want}, 3)) {
				t.Errorf("%s: the nodes have %v, want %s", name, got, c.want)
			}
			if programs.Swap(0) != 0 {
				t.Errorf("%s: the limiter has needed a deciding node", name)
			}
		}
	})
}

func TestALockThatNumbersItsOwnersHasOneOwner(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		clients := dialEach(t, redisTrio(t, RedisAsyncCounters))
		const numbered = ` then redis.call('INCR', KEYS[2]) redis.call('GET', KEYS[2]) redis.call('EXPIRE', KEYS[2], 900) return 1 end return 0`
		for name, source := range map[string]string{
			"SET":   `if redis.call('SET', KEYS[1], '12e45', 'NX', 'PX', 600000)` + numbered,
			"SETNX": `if redis.call('SETNX', KEYS[1], 'me') == 1` + numbered,
			"token": `return redis.call('SET', KEYS[1], redis.call('INCR', KEYS[2]), 'NX', 'PX', 600000) and 1 or 0`,
		} {
			for i := range manyKeys {
				call := func(lock string) []string { return []string{"EVAL", source, "2", lock, lock + ":number"} }
				alone := race(clients, call(fmt.Sprint(name, i)))
				inTransaction := race(clients, []string{"MULTI"}, call(fmt.Sprint(name, "-multi", i)), []string{"EXEC"})
				if got := fmt.Sprint(alone, inTransaction); got != "[0 0 1] [[0] [0] [1]]" {
					t.Errorf("%s: the replies are %s", name, got)
				}
			}
		}
	})
}

func TestAScriptThatOverwritesACounterKeepsTheIncrementsOfOtherNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		clients := dialEach(t, redisTrio(t, RedisAsyncCounters))
		for i := range manyKeys {
			key := fmt.Sprint("stock", i)
			clients[0].expect("INCRBY " + key + " 10 -> 10\nWAIT 2 0 -> 2")
			race(clients[1:], []string{"INCRBY", key, "100"})
			clients[0].eval("OK", `return redis.call('SET', KEYS[1], redis.call('GET', KEYS[1]) - 1)`, key)
			clients[0].eval("OK", `return redis.call('SET', KEYS[1], redis.call('DECR', KEYS[1]) - 3)`, key)
			awaitAllWrites(clients)
			clients[0].expect("GET " + key + " -> 205")
		}
	})
}

func TestATransactionThatCannotBeForwardedStillTakesALock(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		_, c, _ := redisPair(t)
		c.expect("CL.THROTTLE bucket 0 1 600 -> [0…")
		besideBucket := func(source string) string {
			return c.lastReply([]string{"MULTI"}, []string{"EXISTS", "bucket"}, []string{"EVAL", source, "1", "k"}, []string{"EXEC"})
		}
		if got := besideBucket(`redis.call('SET', KEYS[1], 'me', 'NX') return redis.call('INCR', 'n')`); got != "[1 1]" {
			t.Errorf("the lock gives %s", got)
		}
		if got := besideBucket(`redis.call('SET', 'n', redis.call('INCR', 'n') + 1)`); !strings.Contains(got, "send the script on its own") {
			t.Errorf("the overwriting script gives %s", got)
		}
		c.expect("MGET k n -> [me 1]")
	})
}
