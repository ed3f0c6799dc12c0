package node

import (
	"fmt"
	"testing"

	"github.com/openclaw/clawd/test/virtual"
)

func TestAClusterRefusesToReadAndDeleteACounter(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		_, c, _ := redisPair(t)
		const refusal = "-ERR the key is a counter…"
		c.expect(`
			INCRBY calls 70 -> 70
			GETDEL calls -> ` + refusal + `
			INCRBYFLOAT cost 0.5 -> 0.5
			GETDEL cost -> ` + refusal + `
			MULTI -> OK
			SET collected yes -> QUEUED
			GET calls -> QUEUED
			DEL calls -> QUEUED
			EXEC -> ` + refusal + `
			SET code 123456 -> OK
			GETDEL code -> 123456`)
		c.eval("GETSET key 0", `local n = redis.call('GET', KEYS[1]) redis.call('DEL', KEYS[1]) return n`, "calls")
		c.expect("MGET calls cost collected code -> [70 0.5 nil nil]")
		c.eval("1", `if redis.call('INCR', KEYS[1]) > 70 then return redis.call('DEL', KEYS[1]) end`, "calls")
		c.expect("EXISTS calls -> 0")

		alone := dialRedis(t, openReady(t, withRedis(t, "alone")))
		alone.expect("INCR calls -> 1\nGETDEL calls -> 1\nEXISTS calls -> 0")
	})
}

// The node b answers its increments before it has sent them, so the job on a finds too little.
func TestACollectionKeepsTheIncrementsThatAreOnTheirWay(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := redisTrio(t, RedisAsyncCounters)
		job, service := dialRedis(t, nodes[0]), dialRedis(t, nodes[1])
		deleting := func(c *redisConn, key string) string {
			if reply := c.send("GETDEL", key); reply[0] != '-' {
				return reply
			}
			return "nil"
		}
		for way, collect := range append(collectors[:len(collectors):len(collectors)], deleting) {
			for i := range manyKeys {
				key := fmt.Sprint("usage", way, "/", i)
				collected := int64(0)
				for range 2 { // the first round finds no key
					amountOf(t, service.do("INCR "+key))
					collected += amountOf(t, collect(job, key))
					service.expect("WAIT 2 0 -> 2")
					job.expect("WAIT 2 0 -> 2")
				}
				if left := amountOf(t, job.do("GET "+key)); collected+left != 2 {
					t.Errorf("%s: of 2 increments, %d were collected, and %d are left", key, collected, left)
				}
			}
		}
	})
}
