package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/virtual"
)

// A crash loses the asynchronous writes since the last flush, and none that a periodic flush, WAIT or a synchronous write has followed.
func TestWhatACrashLosesOfAsynchronousWrites(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		disk, o := storage.NewMemory(), withRedis(t, "a")
		o.Gateways.RedisDurability = ratelimit.Async
		start := func(flushInterval time.Duration) (*Node, *redisConn) {
			o.FlushInterval = flushInterval
			o.tuning.openStore = onto(disk)
			n, err := Open(t.Context(), o)
			if err != nil {
				t.Fatal(err)
			}
			waitReady(t, n)
			return n, dialRedis(t, n)
		}
		crash := func(n *Node) {
			disk = disk.Crash(nil)
			_ = n.Close(t.Context()) // its disk is gone
		}
		expect := func(c *redisConn, command, want string) {
			t.Helper()
			if got := c.do(command); got != want {
				t.Fatalf("%s: %s, want %s", command, got, want)
			}
		}

		n, c := start(20 * time.Millisecond)
		expect(c, "SET periodic 1", "OK")
		expect(c, "INCR count", "1")
		next := n.replica.Node.NextFlush()
		eventually(t, "the next flush ends", func() bool { return n.replica.Node.Durable() >= next })
		crash(n)

		n, c = start(10 * time.Second)
		expect(c, "MGET periodic count", "[1 1]")
		expect(c, "SET waited 2", "OK")
		expect(c, "WAIT 0 0", "0")
		crash(n)

		n, c = start(10 * time.Second)
		expect(c, "GET waited", "2")
		expect(c, "SET followed 3", "OK")
		if _, err := n.service.Store.PutKey(t.Context(), put("rest", "4")); err != nil {
			t.Fatal(err)
		}
		eventually(t, "a write is answered before its flush", func() bool { // unless a periodic flush comes just then
			next := n.replica.Node.NextFlush()
			expect(c, "SET unsaved 5", "OK")
			return n.replica.Node.Durable() < next
		})
		crash(n)

		n, c = start(10 * time.Second)
		expect(c, "MGET followed rest", "[3 4]")
		expect(c, "SET stopped 6", "OK")
		closeNode(t, n)
		disk = disk.Crash(nil)

		n, c = start(10 * time.Second)
		expect(c, "GET stopped", "6")
		closeNode(t, n)
	})
}

func TestWithAsyncCountersOnlyCountersAreAnsweredBeforeTheDisk(t *testing.T) {
	for _, clustered := range []bool{false, true} {
		t.Run(fmt.Sprint("clustered=", clustered), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				o := withRedis(t, "a")
				o.Gateways.RedisDurability, o.FlushInterval = RedisAsyncCounters, 10*time.Second
				n := openReady(t, o)
				if clustered {
					meet(t, n, openReady(t, peered(t, "b", n)))
				}
				c := dialRedis(t, n)
				for _, step := range []struct {
					commands string
					waits    bool
				}{
					{"INCR n -> 1", false},
					{"EXPIRE n 600 -> 1", false},
					{"MULTI -> OK\nSET w 0 EX 600 NX -> QUEUED\nDECRBY w 2 -> QUEUED\nEXEC -> [OK -2]", false},
					{"EVAL redis.call('INCR','s');redis.call('PEXPIRE','s',600000) 0 -> nil", false},
					{"SETEX session 600 user -> OK", true},
					{"SET number 5 EX 600 -> OK", true},
					{"EXPIRE session 900 -> 1", true},
					{"MULTI -> OK\nINCR n -> QUEUED\nSET session other -> QUEUED\nEXEC -> [2 OK]", true},
					{"DEL session -> 1", true},
					{"DEL n -> 1", true},
				} {
					c.expect("WAIT 0 0 -> …") // ends the flushes so far
					next := n.replica.Node.NextFlush()
					c.expect(step.commands)
					if waited := n.replica.Node.Durable() >= next; waited != step.waits {
						t.Errorf("%q: on disk at the reply: %v", step.commands, waited)
					}
				}
			})
		})
	}
}

// Otherwise, a crash would lose all writes since the disk stopped working.
func TestAsynchronousWritesWaitForADiskThatDoesNotWork(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		disk, o := &stallingDisk{Memory: storage.NewMemory()}, withRedis(t, "a")
		o.Gateways.RedisDurability = ratelimit.Async
		o.tuning.openStore = onto(disk)
		o.tuning.stalledFlush, o.tuning.flushTimeout = 30*time.Millisecond, 200*time.Millisecond
		n := open(t, o)
		waitReady(t, n)
		c := dialRedis(t, n)
		fill := func() (repair func()) {
			n.store.SetFull(true)
			return func() { n.store.SetFull(false) }
		}
		for _, breakDisk := range []func() func(){disk.stall, fill} {
			repair := breakDisk()
			eventually(t, "a write is refused", func() bool { return strings.HasPrefix(c.do("SET k v"), "-") })
			repair()
			eventually(t, "a write is accepted again", func() bool { return c.do("SET k v") == "OK" })
		}
	})
}

func TestWaitConfirmsAsynchronousWritesOnOtherNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := withRedis(t, "a")
		o.Gateways.RedisDurability = ratelimit.Async
		a := open(t, o)
		b := open(t, peered(t, "b", a))
		waitReady(t, a, b)
		meet(t, a, b)
		c := dialRedis(t, a)
		if got := c.do("SET k v") + " " + c.do("WAIT 1 0"); got != "OK 1" {
			t.Fatal(got)
		}
		if stored, err := b.store.HasRegister("kdefault\x00k"); !stored || err != nil {
			t.Errorf("the disk of the peer lacks the key (%v)", err)
		}
	})
}
