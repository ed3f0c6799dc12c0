package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/virtual"
)

// redisTrio starts three nodes with listeners for clients of Redis.
func redisTrio(t *testing.T, durability ratelimit.Durability) (nodes []*Node) {
	for _, name := range []string{"a", "b", "c"} {
		o := withRedis(t, name, nodes...)
		o.Gateways.RedisDurability = durability
		nodes = append(nodes, openReady(t, o))
	}
	meet(t, nodes...)
	return nodes
}

// lastReply sends commands at once, and returns the reply to the last one.
func (c *redisConn) lastReply(commands ...[]string) string {
	return race([]*redisConn{c}, commands...)[0]
}

// amountOf reads a reply that is a number or null, also as the first element of an array.
func amountOf(t *testing.T, reply string) int64 {
	first, _, _ := strings.Cut(strings.TrimPrefix(reply, "["), " ")
	n, err := strconv.ParseInt(first, 10, 64)
	if err != nil && first != "nil" {
		t.Errorf("got the reply %s", reply)
	}
	return n
}

// collectors are the ways to take the count of a key in one step.
var collectors = []func(c *redisConn, key string) string{
	func(c *redisConn, key string) string { return c.send("GETSET", key, "0") },
	func(c *redisConn, key string) string { return c.send("SET", key, "0", "GET") },
	func(c *redisConn, key string) string {
		return c.send("EVAL", `local n = redis.call('GET', KEYS[1]) redis.call('SET', KEYS[1], 0) return n`, "1", key)
	},
	func(c *redisConn, key string) string {
		return c.lastReply([]string{"MULTI"}, []string{"GET", key}, []string{"SET", key, "0"}, []string{"EXEC"})
	},
}

// incrementers are the ways to add 2 to a key.
var incrementers = []func(c *redisConn, key string) string{
	func(c *redisConn, key string) string { return c.send("INCRBY", key, "2") },
	func(c *redisConn, key string) string {
		return c.lastReply([]string{"INCR", key}, []string{"INCR", key})
	},
	func(c *redisConn, key string) string {
		return c.send("EVAL", `return redis.call('INCRBY', ARGV[1], 2)`, "0", key)
	},
	func(c *redisConn, key string) string {
		return c.lastReply([]string{"MULTI"}, []string{"INCRBY", key, "2"}, []string{"EXPIRE", key, "9000"}, []string{"EXEC"})
	},
}

// countAndCollect increments a key on several connections while another one collects the count. It
// returns the number of operations.
func countAndCollect(t *testing.T, n *Node, key string, collect func(*redisConn, string) string, calls int) int {
	var services sync.WaitGroup
	var running atomic.Int32
	for _, increment := range incrementers {
		c := dialRedis(t, n)
		running.Add(1)
		services.Go(func() {
			defer running.Add(-1)
			for range calls {
				_ = c.SetDeadline(time.Now().Add(patience))
				amountOf(t, increment(c, key))
				<-time.After(time.Millisecond)
			}
		})
	}
	job := dialRedis(t, n)
	collected, collections := int64(0), 0
	for ; running.Load() > 0; collections++ {
		_ = job.SetDeadline(time.Now().Add(patience))
		collected += amountOf(t, collect(job, key))
		<-time.After(5 * time.Millisecond)
	}
	services.Wait()
	collected += amountOf(t, collect(job, key))
	if want := int64(2 * calls * len(incrementers)); collected != want {
		t.Errorf("%s: the job has collected %d of %d", key, collected, want)
	}
	return collections + calls*len(incrementers)
}

// saveAndLogOut lets the saving of each session race with its deletion. It returns the number of
// operations.
func saveAndLogOut(t *testing.T, n *Node, prefix string, sessions int) int {
	request, logout := dialRedis(t, n), dialRedis(t, n)
	for i := range sessions {
		key := fmt.Sprint(prefix, i)
		_ = errors.Join(request.SetDeadline(time.Now().Add(patience)), logout.SetDeadline(time.Now().Add(patience)))
		request.expect("SET " + key + " old -> OK")
		var saving sync.WaitGroup
		saving.Go(func() { request.do("SET " + key + " new XX") })
		<-time.After(time.Duration(i%4) * 10 * time.Microsecond)
		logout.expect("DEL " + key + " -> 1")
		saving.Wait()
	}
	return 3 * sessions
}

func TestTheClientsOfOneNodeLoseNoWrite(t *testing.T) {
	const keys, workers = 12, 20
	calls, sessions := 750, 250 // with both durabilities, these are more than 100,000 operations
	if testing.Short() {
		calls, sessions = 30, 10
	}
	for _, durability := range []ratelimit.Durability{ratelimit.Sync, RedisAsyncCounters} {
		t.Run(string(durability), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				nodes := redisTrio(t, durability)
				var operations atomic.Int64
				var clients sync.WaitGroup
				for i := range keys {
					collect := collectors[i%len(collectors)]
					clients.Go(func() { operations.Add(int64(countAndCollect(t, nodes[0], fmt.Sprint("usage", i), collect, calls))) })
				}
				for i := range workers {
					clients.Go(func() { operations.Add(int64(saveAndLogOut(t, nodes[0], fmt.Sprint("session", i, ":"), sessions))) })
				}
				clients.Wait()
				t.Logf("%d operations", operations.Load())
				dialRedis(t, nodes[0]).expect("WAIT 2 0 -> 2")
				for _, n := range nodes {
					if alive := dialRedis(t, n).do("KEYS session*"); alive != "[]" {
						t.Errorf("%d sessions have outlived their logout", len(strings.Fields(alive)))
					}
				}
			})
		})
	}
}

// heldDecider is a pair of nodes. The node a has the clients, and the node b decides the key.
type heldDecider struct {
	a, b *Node
	key  string
	// While isHeld is set, a program on b waits for release, after it has run.
	isHeld  atomic.Bool
	reached chan struct{}
	release chan struct{}
}

func newHeldDecider(t *testing.T) *heldDecider {
	h := &heldDecider{reached: make(chan struct{}), release: make(chan struct{})}
	h.a = openReady(t, withRedis(t, "a"))
	h.b = openReady(t, withRedis(t, "b", h.a))
	meet(t, h.a, h.b)
	run := h.b.service.Store.RunProgram
	h.b.service.Store.RunProgram = func(tenant string, program []byte, tx api.Transaction) ([]byte, bool, error) {
		reply, commits, err := run(tenant, program, tx)
		if h.isHeld.Swap(false) {
			h.reached <- struct{}{}
			<-h.release
		}
		return reply, commits, err
	}
	for i := 0; h.key == ""; i++ {
		key := fmt.Sprint("key", i)
		if h.a.service.Store.Conditions.Candidates(access.DefaultTenant + "\x00" + key)[0].Node == uint64(h.b.id.node) {
			h.key = key
		}
	}
	return h
}

// hold calls send in the background, and returns when its program waits on the deciding node.
func (h *heldDecider) hold(send func()) (end func()) {
	var sending sync.WaitGroup
	h.isHeld.Store(true)
	sending.Go(send)
	<-h.reached
	return func() {
		h.release <- struct{}{}
		sending.Wait()
	}
}

// dialEdgeOf connects to an edge node that forwards to home. Each edge node draws its home from the
// full nodes, so this starts one after the other.
func dialEdgeOf(t *testing.T, home *Node) *redisConn {
	t.Helper()
	for i := range 40 {
		edge, _ := edgeWithRedis(t, asEdge(t, fmt.Sprint("edge", i), home))
		<-time.After(time.Minute) // It moves once, when it has heard from all full nodes.
		if uint64(edge.edge.State.Home().Node) == uint64(home.id.node) {
			openTunnel(t, edge)
			return dialRedis(t, edge)
		}
		closeNode(t, edge)
	}
	t.Fatal("no edge node has chosen this home")
	return nil
}

func TestEveryKindOfWriteWaitsForAForwardedOne(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := newHeldDecider(t)
		ctx, store, tenant, key := t.Context(), h.a.service.Store, access.DefaultTenant, h.key
		onEdge := dialEdgeOf(t, h.a)
		forwarder, other := dialRedis(t, h.a), dialRedis(t, h.a)
		put := api.Put{Tenant: tenant, Key: key, Value: []byte("mine")}
		batch := []api.Operation{{Op: wire.OpPut, Put: put}}
		redis := func(text string) func() error {
			return func() error {
				other.expect(strings.ReplaceAll(text, "KEY", key))
				return nil
			}
		}
		for name, c := range map[string]struct {
			write func() error
			want  string
		}{
			"MSET":  {redis("MSET other x KEY mine -> OK"), "mine"},
			"MULTI": {redis("MULTI -> OK\nINCR once -> QUEUED\nSET KEY mine -> QUEUED\nEXEC -> [1 OK]"), "mine"},
			"script": {func() error {
				other.eval("OK", `return redis.call('SET', KEYS[1], 'mine')`, key)
				return nil
			}, "mine"},
			"edge": {func() error {
				onEdge.expect("DEL " + key + " -> 1")
				return nil
			}, "nil"},
			"put": {func() error {
				_, err := store.PutKey(ctx, put)
				return err
			}, "mine"},
			"delete": {func() error { return store.DeleteKey(ctx, tenant, key, api.Condition{}) }, "nil"},
			"prefix": {func() error {
				_, _, err := store.DeleteKeys(ctx, tenant, key, 0)
				return err
			}, "nil"},
			"expire": {func() error { return store.ExpireKey(ctx, tenant, key, time.Now().Add(time.Hour)) }, "forwarded"},
			"batch":  {func() error { return store.BatchKeys(ctx, tenant, batch, make([]api.Outcome, 1)) }, "mine"},
			"batch once": {func() error {
				return store.BatchKeysOnce(ctx, &api.Once{Tenant: tenant}, batch, make([]api.Outcome, 1), func() []byte { return nil })
			}, "mine"},
		} {
			forwarder.expect("SET " + key + " old -> OK")
			end := h.hold(func() { forwarder.expect("GETSET " + key + " forwarded -> old") })
			written := make(chan error, 1)
			go func() { written <- c.write() }()
			<-time.After(300 * time.Millisecond)
			if len(written) > 0 {
				t.Errorf("%s has not waited", name)
			}
			end()
			if err := <-written; err != nil {
				t.Errorf("%s: %v", name, err)
			}
			forwarder.expect("GET " + key + " -> " + c.want)
		}
	})
}

func TestAConditionalWriteOverHTTPUndoesNoDeletionOfItsNode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := redisTrio(t, ratelimit.Sync)
		store, c := nodes[0].service.Store, dialRedis(t, nodes[0])
		for i := range 4 * manyKeys {
			save := api.Put{Tenant: access.DefaultTenant, Key: fmt.Sprint("session", i), Value: []byte("new")}
			save.Cond.Match = []string{"*"}
			c.expect("SET " + save.Key + " old -> OK")
			var saving sync.WaitGroup
			saving.Go(func() { _, _ = store.PutKey(t.Context(), save) }) // each outcome is right
			<-time.After(time.Duration(i%4) * 10 * time.Microsecond)
			if err := store.DeleteKey(t.Context(), save.Tenant, save.Key, api.Condition{}); err != nil {
				t.Error(err)
			}
			saving.Wait()
		}
		c.expect("WAIT 2 0 -> 2\nKEYS session* -> []")
	})
}

func TestAForwardedWriteKeepsItsTurnAfterItsClientHasGone(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := newHeldDecider(t)
		c := dialRedis(t, h.a)
		c.expect("INCR " + h.key + " -> 1")
		program := `{"protocol":2,"reply_bytes":100,"manages":true}` + "\n" + redisCommand("GETSET", h.key, "0")
		write := api.DecidedWrite{Put: api.Put{Key: h.key}, Keys: []string{h.key}, Program: []byte(program)}
		ctx, hangUp := context.WithCancel(t.Context())
		end := h.hold(func() {
			if err := h.a.service.Store.Decide(ctx, access.DefaultTenant, []api.DecidedWrite{write})[0].Err; !errors.Is(err, api.ErrOutcomeUnknown) {
				t.Errorf("got %v", err)
			}
		})
		hangUp()
		synctest.Wait()
		_, _ = io.WriteString(c, redisCommand("INCRBY", h.key, "5"))
		<-time.After(100 * time.Millisecond)
		end()
		if got := c.reply(); got != "5" {
			t.Errorf("the increment gives %s", got)
		}
	})
}

func TestALimiterWaitsOneSecondForADecidingNodeThatHangs(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := newHeldDecider(t)
		job, limiter := dialRedis(t, h.a), dialRedis(t, h.a)
		limiter.expect("INCR " + h.key + " -> 1")
		var collected int64
		end := h.hold(func() { collected = amountOf(t, job.do("GETSET "+h.key+" 0")) })
		began := time.Now()
		for range 5 {
			limiter.expect("INCR " + h.key + " -> …\nEXPIRE " + h.key + " 900 -> 1")
		}
		if waited := time.Since(began); waited < 900*time.Millisecond || waited > 1500*time.Millisecond {
			t.Errorf("the limiter has waited for %v", waited)
		}
		end()
		limiter.expect("WAIT 1 0 -> 1")
		if sum := collected + amountOf(t, job.do("GET "+h.key)); sum != 6 {
			t.Errorf("%d of 6 increments are left", sum)
		}
	})
}

func TestGetSetKeepsTheIncrementsOfOtherNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := redisTrio(t, RedisAsyncCounters) // so an increment stays on its node for a while
		job, services := dialRedis(t, nodes[0]), []*redisConn{dialRedis(t, nodes[1]), dialRedis(t, nodes[2])}
		for i, increment := range []string{"INCRBY KEY 3", "INCRBYFLOAT KEY 0.375", "INCRBY KEY 3"} {
			key := fmt.Sprint("usage", i)
			first := "INCRBY " + key + " 0 -> 0"
			if i == 2 {
				first = "SET " + key + " 0 -> OK" // a value, of which the services make a counter
			}
			job.expect(first + "\nWAIT 2 0 -> 2")
			collected := 0.0
			collect := func() {
				amount, err := strconv.ParseFloat(job.do("GETSET "+key+" 0"), 64)
				if err != nil {
					t.Fatal(err)
				}
				collected += amount
			}
			for range 20 {
				race(services, strings.Fields(strings.ReplaceAll(increment, "KEY", key)))
				collect()
				<-time.After(30 * time.Millisecond)
			}
			race(services, []string{"WAIT", "2", "0"})
			collect()
			each, _ := strconv.ParseFloat(strings.Fields(increment)[2], 64)
			if collected != 40*each {
				t.Errorf("%s: the job has collected %v of %v", increment, collected, 40*each)
			}
		}
		job.expect(`
		INCR k -> 1
		EXPIRE k 500 -> 1
		SET k -7 GET KEEPTTL -> 1
		TTL k -> 500
		SET k 9 GET EX 800 -> -7
		TTL k -> 800
		GETSET k 9223372036854775807 -> 9
		TTL k -> -1
		GETSET k -9223372036854775808 -> 9223372036854775807
		GETSET k text -> -9223372036854775808
		GET k -> text`)
	})
}

// This test needs real time, because the forwarded write waits for a mutex.
func TestATransactionThatOutlastsAForwardedWriteRunsAgain(t *testing.T) {
	t.Parallel()
	h := newHeldDecider(t)
	c := dialRedis(t, h.a)
	c.expect("SET " + h.key + " old -> OK")
	release := h.hold(func() { c.expect("GETSET " + h.key + " forwarded -> old") })
	answered := make(chan struct{})
	isFirstRun := true
	_, err := h.a.service.Store.Transact(access.DefaultTenant, func(tx api.Transaction) error {
		old, _, err := tx.Get(h.key)
		if isFirstRun {
			isFirstRun = false
			go func() {
				release()
				close(answered)
			}()
			select {
			case <-answered:
			case <-time.After(500 * time.Millisecond): // the answer must wait for this run
			}
		}
		return errors.Join(err, tx.Set(h.key, []byte(string(old.Value)+"+local"), 0))
	})
	if err != nil {
		t.Fatal(err)
	}
	<-answered
	c.expect("GET " + h.key + " -> forwarded+local")
}

func TestAForwardedWriteWaitsForEarlierWritesOnASlowDisk(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		disk, o := &stallingDisk{Memory: storage.NewMemory()}, withRedis(t, "a")
		o.tuning.openStore = onto(disk)
		a := openReady(t, o)
		meet(t, a, openReady(t, peered(t, "b", a)))
		request, logout, other := dialRedis(t, a), dialRedis(t, a), dialRedis(t, a)
		for i := range manyKeys {
			key := fmt.Sprint("session", i)
			logout.expect("SET " + key + " old -> OK\nWAIT 1 0 -> 1")
			repair := disk.stall()
			var clients sync.WaitGroup
			clients.Go(func() { other.expect("SET other x -> OK") }) // the deletion waits behind this flush
			<-time.After(50 * time.Millisecond)
			clients.Go(func() { logout.expect("DEL " + key + " -> 1") })
			<-time.After(time.Millisecond)
			clients.Go(func() { request.expect("SET " + key + " new XX -> nil") })
			<-time.After(1200 * time.Millisecond)
			repair()
			clients.Wait()
		}
	})
}
