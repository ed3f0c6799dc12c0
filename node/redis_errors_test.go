package node

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/virtual"
)

// expectPipeline sends commands while it reads their replies, which must begin as stated.
func (c *redisConn) expectPipeline(commands string, replies ...string) {
	c.t.Helper()
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		_, _ = io.WriteString(c, commands) // after an error, replies are missing
	}()
	for i, want := range replies {
		if got := c.reply(); !strings.HasPrefix(got, want) {
			c.t.Errorf("command %d: got %.200s, want %s", i, got, want)
		}
	}
	<-sent
}

func TestACommandThatIsTooLargeFailsAlone(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		full := openReady(t, withRedis(t, "a"))
		_, onEdge := edgeWithRedis(t, asEdge(t, "e", full))
		// None of the commands within the value may run.
		value := strings.Repeat(redisCommand("DEL", "session"), wire.MaxValueBytes/10)
		for _, c := range []*redisConn{dialRedis(t, full), onEdge} {
			for refusal, args := range map[string][]string{
				"-ERR length of an argument is above": {"SET", "report", value, "EX", "60"},
				"-ERR command is longer than":         {"MSET", "a", value[:wire.MaxValueBytes], "b", value[:wire.MaxValueBytes]},
				"-ERR number of arguments is above":   append([]string{"DEL"}, slices.Repeat([]string{"session"}, 20_000)...),
			} {
				large, get := redisCommand(args...), redisCommand("GET", "session")
				c.expectPipeline(redisCommand("SET", "session", "valid")+large+get, "OK", refusal, "valid")
				c.expectPipeline("MULTI\r\nDEL session\r\n"+large+"EXEC\r\n"+get, "OK", "QUEUED", refusal, "-EXECABORT", "valid")
			}
		}
		if warning := full.refusals.Warning(time.Now()); !strings.Contains(warning, "above a size limit") {
			t.Errorf("the operator sees %q", warning)
		}
	})
}

func TestACommandWithoutMemoryFailsAlone(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := withRedis(t, "a")
		o.MaxHeldBytes = 16 << 20 // a quarter is for commands
		n := openReady(t, o)
		set := redisCommand("SET", "report", strings.Repeat("x", wire.MaxValueBytes))
		greedy := dialRedis(t, n)
		greedy.expect("MULTI -> OK")
		for range 7 { // leaves less than 1 MiB
			greedy.expect("SET k " + strings.Repeat("x", wire.MaxValueBytes/2-1000) + " -> QUEUED")
		}
		c := dialRedis(t, n)
		c.expectPipeline("INCR n\r\n"+set+"INCR n\r\n", "1", "-TRYAGAIN", "2")
		greedy.expect("DISCARD -> OK")
		c.expectPipeline(set, "OK")
	})
}

func TestAWriteThatMissesTheDiskDoesNotInviteARepetition(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		disk, o := &stallingDisk{Memory: storage.NewMemory()}, withRedis(t, "a")
		o.tuning.openStore = onto(disk)
		o.tuning.stalledFlush, o.tuning.flushTimeout = 30*time.Millisecond, 200*time.Millisecond
		n := openReady(t, o)
		c := dialRedis(t, n)
		c.expect("SELECT 1 -> OK\nINCR n -> 1")
		c.fill("page", 1000)
		policy := map[string]any{"match": "bot", "capacity": 9, "refill_rate": 1, "interval_seconds": 3600, "durability": "sync"}
		if status, _ := call[map[string]any](t, "PUT", n.HTTPAddr(), "/v1/policies/bot", policy); status != http.StatusCreated {
			t.Fatal(status)
		}
		throttler := dialRedis(t, n)
		throttler.expect("CL.THROTTLE bot 8 1 3600 5 -> [0 9 4…")
		n.store.SetFull(true)
		c.expect("INCR n -> -UNKNOWN…\nGET n -> 2")
		throttler.expect("CL.THROTTLE bot 8 1 3600 -2 -> -UNKNOWN…\nCL.THROTTLE bot 8 1 3600 0 -> [0 9 6…")
		n.store.SetFull(false)
		eventually(t, "the disk works", func() bool { return c.do("SET k v") == "OK" })

		repair := disk.stall()
		c.expect("FLUSHDB -> -UNKNOWN…")
		repair()
		eventually(t, "a repetition deletes the rest", func() bool { return c.do("FLUSHDB") == "OK" })
		c.expect("DBSIZE -> 0")
	})
}

func TestACursorOfAnotherNodeIsRefused(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		_, onA, onB := redisPair(t)
		onA.fill("k", 100)
		onA.expect("WAIT 1 0 -> 1")
		begin := func(c *redisConn, count int) (cursor string) {
			return strings.Fields(strings.Trim(c.do(fmt.Sprint("SCAN 0 COUNT ", count)), "[]"))[0]
		}
		begin(onB, 90)
		onB.expect("SCAN " + begin(onA, 10) + " -> -ERR unknown cursor…")
	})
}
