//go:build system && root

package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/test/cluster"
)

// caller returns a client with the default timeouts that reaches all nodes, and prefers one.
func (o *outage) caller(first int) *client.Client {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		for _, n := range o.Nodes() {
			if n.Name+":80" == addr { // Each node listens on the loopback of its own machine.
				return n.Dial(ctx, network, n.HTTP)
			}
		}
		return nil, fmt.Errorf("no node has the address %s", addr)
	}
	nodes := o.Nodes()
	addresses := nodes[first].Name + "," + nodes[(first+1)%3].Name + "," + nodes[(first+2)%3].Name
	transport := &http.Transport{DialContext: dial, MaxIdleConnsPerHost: 32}
	c, err := client.New(addresses, client.Options{HTTPClient: &http.Client{Transport: transport}})
	must(o.t, err)
	o.t.Cleanup(func() {
		must(o.t, c.Close(context.WithoutCancel(o.t.Context())))
		transport.CloseIdleConnections()
	})
	return c
}

// sickNode is the number of outage.sick among the nodes.
const sickNode = 2

// lockStep is the start or the end of one holder's work.
type lockStep struct {
	token     int64
	isRelease bool
}

// fencedLock has the last step as its state. A lock passes only from one holder's release to a
// holder with a higher token.
var fencedLock = porcupine.Model{
	Init: func() any { return lockStep{isRelease: true} },
	Step: func(state, input, _ any) (bool, any) {
		last, step := state.(lockStep), input.(lockStep)
		if step.isRelease {
			return !last.isRelease && step.token == last.token, step
		}
		return last.isRelease && step.token > last.token, step
	},
}

// lockHistory records the uses of one lock.
type lockHistory struct {
	mu    sync.Mutex
	steps []porcupine.Operation
}

// use holds a lock for a moment.
func (h *lockHistory) use(o *outage, c *client.Client, name string) {
	asked := o.Since()
	var got, done time.Duration
	var token int64
	err := c.KV.Lock(o.t.Context(), name, client.KVLockOptions{Wait: patience}, func(ctx context.Context, fence int64) error {
		got = o.Since()
		token = fence
		task.Sleep(ctx, 50*time.Millisecond)
		done = o.Since()
		return nil
	})
	if err != nil {
		o.t.Errorf("%s: %v", name, err)
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.steps = append(h.steps,
		porcupine.Operation{Input: lockStep{token: token}, Call: int64(asked), Return: int64(got)},
		porcupine.Operation{Input: lockStep{token: token, isRelease: true}, Call: int64(done), Return: int64(o.Since())})
}

// takeFreeLocks takes locks that were in use before, and returns how long that took.
func (o *outage) takeFreeLocks(c *client.Client) time.Duration {
	began := o.Since()
	var takers sync.WaitGroup
	var mu sync.Mutex
	var longest time.Duration
	for i := range spreadNames {
		takers.Go(func() {
			err := c.KV.Lock(o.t.Context(), fmt.Sprint("free/", i), client.KVLockOptions{Wait: -1}, func(context.Context, int64) error {
				mu.Lock()
				defer mu.Unlock()
				longest = max(longest, o.Since()-began)
				return nil
			})
			if err != nil {
				o.t.Errorf("free lock %d: %v", i, err)
			}
		})
	}
	takers.Wait()
	return longest
}

// crashPauseAndCut are the failures that each promise about coordination covers.
var crashPauseAndCut = nodeFailures[:3]

func TestLocksOutliveAnyOneNode(t *testing.T) {
	t.Parallel()
	for _, failure := range crashPauseAndCut {
		t.Run(failure.name, func(t *testing.T) {
			t.Parallel()
			o := newOutage(t)
			ctx, stop := context.WithCancel(t.Context())
			var users, leading sync.WaitGroup
			defer users.Wait()
			defer stop()
			histories := make([]lockHistory, 3)
			for first := range 3 {
				c := o.caller(first)
				for i := range histories {
					users.Go(func() {
						for task.Sleep(ctx, 100*time.Millisecond); ctx.Err() == nil; task.Sleep(ctx, 100*time.Millisecond) {
							histories[i].use(o, c, fmt.Sprint("contested/", i))
						}
					})
				}
			}
			// These holders outlast their first lifetime, and must renew through another node.
			leader := o.caller(sickNode)
			for i := range spreadNames {
				leading.Add(1)
				isLeading := sync.OnceFunc(leading.Done)
				users.Go(func() {
					defer isLeading()
					options := client.KVLockOptions{TTL: 15 * time.Second}
					err := leader.KV.Lock(t.Context(), fmt.Sprint("leader/", i), options, func(context.Context, int64) error {
						isLeading()
						<-ctx.Done()
						return nil
					})
					if err != nil {
						t.Errorf("leader %d: %v", i, err)
					}
				})
			}
			leading.Wait()
			taker := o.caller(sickNode)
			o.takeFreeLocks(taker)
			task.Sleep(ctx, 2500*time.Millisecond) // The worst moment is shortly before a renewal.

			end := failure.begin(o)
			took := o.takeFreeLocks(taker)
			t.Logf("all free locks were taken %v after the failure", took)
			if took > failoverTime {
				t.Errorf("that is more than %v", failoverTime)
			}
			task.Sleep(ctx, 15*time.Second-took)
			must(t, end())
			must(t, o.Assembled(within(t, patience), o.Nodes()...))
			task.Sleep(ctx, 3*time.Second)
			stop()
			users.Wait()
			for i := range histories {
				steps := histories[i].steps
				t.Logf("contested lock %d had %d holders", i, len(steps)/2)
				if len(steps) < 10 || !porcupine.CheckOperations(fencedLock, steps) {
					t.Errorf("contested lock %d had too few holders, two at once, or a falling token: %v", i, steps)
				}
			}
		})
	}
}

func TestAWatchLeavesAFailedNode(t *testing.T) {
	t.Parallel()
	for _, failure := range crashPauseAndCut {
		t.Run(failure.name, func(t *testing.T) {
			t.Parallel()
			o := newOutage(t)
			healthy := o.Nodes()[0].Client.KV.WithReplicas(client.ReplicasMajority)
			put := func(kv *client.KV, key string) {
				must(t, cluster.Until(within(t, patience), func(ctx context.Context) error {
					_, err := kv.Put(ctx, key, []byte("now"), client.PutOptions{})
					return err
				}))
			}
			put(healthy.WithReplicas(client.ReplicasAll), "orders/work")
			var failed time.Duration
			var end func() error
			var streams int
			options := client.WatchOptions{Prefix: "orders/", Initial: true, Opened: func(string) { streams++ }}
			cache := map[string]bool{}
			for e, err := range o.caller(sickNode).KV.Watch(within(t, 3*failoverTime), options) {
				must(t, err)
				switch e.Type {
				case client.EventReset:
					clear(cache)
				case client.EventSynced:
					failed = o.Since()
					end = failure.begin(o)
					if failure.name == "cut off" { // The watch then knows a change that no other node has.
						put(o.sick.Client.KV, "orders/stray")
					}
					put(healthy, "orders/halt")
				default:
					cache[e.Key] = true
				}
				if cache["orders/halt"] && cache["orders/work"] {
					break
				}
			}
			took := o.Since() - failed
			t.Logf("the order has arrived %v after the failure", took)
			if took > failoverTime || streams != 2 || cache["orders/stray"] {
				t.Errorf("the watch is late, has opened %d streams instead of 2, or has missed a reset: %v", streams, cache)
			}
			must(t, end())
		})
	}
}
