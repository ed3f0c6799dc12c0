package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

const (
	startTimeout = 2 * time.Minute
	usualSlots   = 4
	allWorkers   = 16
	upstream     = "gpu"
)

// setup is one way to share a server. All calls pass through a sidecar.
type setup struct {
	label string
	// workers make batch calls without a pause. A static limit is the ideal one: fewer workers.
	workers, agents int
	pause           time.Duration // the mean between the calls of a worker
	chat            bool
	pool, lendAll   bool
	teams           bool // the agents belong to two teams with the weights 9 and 1
	slots           int  // default: usualSlots
	restartWith     int  // slots after the event
	killsDecider    bool // of three nodes, at the event
	long            bool // each answer has maxTokens
	embeds          bool // an indexer uses a second model, with which the chat embeds each question first
	provider        *provider
}

// trial is a setup with a server and nodes of its own.
type trial struct {
	setup
	server  *server
	mock    *httptest.Server
	cluster *cluster.Cluster

	mu        sync.Mutex
	sidecars  map[*cluster.Node]string // of the nodes that run
	measuring bool
	result
}

// result is what the measured time has brought.
type result struct {
	firstTokens                         []time.Duration // of the chat
	chatFailed, calls, failed, rejected int
	generated, tokens, heavyTokens      int
	indexed                             int // calls
	seconds                             float64
	queue                               wire.PoolQueue // at its end
	leaked                              int            // slots that stay taken afterwards
}

func (r *result) perSecond() float64 { return float64(r.generated) / r.seconds }

// firstToken returns the median in ms.
func (r *result) firstToken() float64 {
	if len(r.firstTokens) == 0 {
		return r.seconds * 1000
	}
	return slices.Sorted(slices.Values(r.firstTokens))[len(r.firstTokens)/2].Seconds() * 1000
}

func (t *trial) start(ctx context.Context, b *bench, kind string) error {
	dir, err := os.MkdirTemp(b.work, "")
	if err != nil {
		return err
	}
	t.cluster = cluster.New(b.clawd, dir)
	t.server = &server{kind: kind, program: b.programs[kind], dir: dir, long: t.long, embeds: t.embeds}
	if t.provider != nil {
		t.mock = httptest.NewServer(t.provider)
		t.server.addr = t.mock.Listener.Addr().String()
	} else if t.server.addr, err = process.FreeAddr(); err == nil {
		err = t.server.start(ctx, cmp.Or(t.slots, usualSlots))
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	t.sidecars = make(map[*cluster.Node]string)
	for len(t.sidecars) == 0 || t.killsDecider && len(t.sidecars) < 3 {
		addr, err := process.FreeAddr()
		if err != nil {
			return err
		}
		n, err := t.cluster.Add(fmt.Sprint("n", len(t.sidecars)), "--sidecar-addr", addr, "--sidecar-model", upstream+"=http://"+t.server.addr)
		if err != nil {
			return err
		}
		t.sidecars[n] = "http://" + addr + "/" + upstream
	}
	if err := t.cluster.StartAll(ctx); err != nil {
		return err
	}
	return t.configure(ctx, t.cluster.Nodes()[0].Client)
}

func (t *trial) configure(ctx context.Context, c *client.Client) (err error) {
	var policies []client.Policy
	if t.pool {
		_, err = c.Pools.Put(ctx, client.Pool{Name: upstream, Upstream: upstream, LendAll: t.lendAll})
	} else {
		policies = append(policies, client.Policy{Name: "unlimited", Match: "*", Weight: ratelimit.Whole(1)})
	}
	if t.teams {
		policies = append(policies,
			client.Policy{Name: "heavy", Team: true, Weight: ratelimit.Whole(9)}, client.Policy{Name: "h", Match: "even-*", Parent: "heavy"},
			client.Policy{Name: "light", Team: true, Weight: ratelimit.Whole(1)}, client.Policy{Name: "l", Match: "odd-*", Parent: "light"})
	}
	for _, p := range policies {
		_, failed := c.Policies.Put(ctx, p)
		err = errors.Join(err, failed)
	}
	return err
}

// anyNode is the balancer.
func (t *trial) anyNode() (*cluster.Node, string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	nodes := slices.DeleteFunc(t.cluster.Nodes(), func(n *cluster.Node) bool { return t.sidecars[n] == "" })
	n := nodes[rand.IntN(len(nodes))]
	return n, t.sidecars[n]
}

// note changes the result during the measured time.
func (t *trial) note(change func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.measuring {
		change()
	}
}

func (t *trial) call(ctx context.Context, p prompt) answer {
	_, base := t.anyNode()
	a := ask(ctx, base, p, func(tokens int) { t.note(func() { t.generated += tokens }) })
	t.note(func() {
		t.calls++
		t.tokens += a.tokens
		if strings.HasPrefix(p.agent, "even") {
			t.heavyTokens += a.tokens
		}
		switch {
		case a.err == nil:
		case strings.Contains(a.err.Error(), rejection):
			t.rejected++
		default:
			t.failed++
			fmt.Fprintf(os.Stderr, "%s, %s: %v\n", t.label, p.agent, a.err)
		}
	})
	return a
}

// work sends the calls of the setup until ctx ends.
func (t *trial) work(ctx context.Context) {
	var callers sync.WaitGroup
	defer callers.Wait()
	for worker := range t.workers {
		number := worker % max(t.agents, 1)
		agent := fmt.Sprint([]string{"even-", "odd-"}[number%2], number)
		callers.Go(func() {
			for random := rand.New(rand.NewPCG(1, uint64(worker))); ctx.Err() == nil; {
				task.Sleep(ctx, time.Duration(random.ExpFloat64()*float64(t.pause)))
				if t.call(ctx, prompt{agent: agent, words: 20 + random.IntN(400), stream: random.IntN(4) > 0, seed: random.Uint32()}).err != nil {
					task.Sleep(ctx, time.Second)
				}
			}
		})
	}
	if t.embeds {
		callers.Go(func() { t.index(ctx) })
	}
	for random := rand.New(rand.NewPCG(2, 0)); t.chat && ctx.Err() == nil; {
		task.Sleep(ctx, time.Second+time.Duration(random.Int64N(int64(time.Second))))
		question := prompt{agent: "chat", words: 100 + random.IntN(100), stream: true, seed: random.Uint32()}
		var search answer
		if t.embeds {
			search = t.call(ctx, prompt{agent: "chat", words: 20, seed: question.seed, embeds: true})
		}
		a := t.call(ctx, question)
		t.note(func() {
			if a.err != nil {
				t.chatFailed++
			} else {
				t.firstTokens = append(t.firstTokens, search.firstToken+a.firstToken)
			}
		})
	}
}

// index embeds one text after the other.
func (t *trial) index(ctx context.Context) {
	for seed := uint32(0); ctx.Err() == nil; seed++ {
		if t.call(ctx, prompt{agent: "indexer", words: 200, seed: seed, embeds: true}).err != nil {
			task.Sleep(ctx, time.Second)
			continue
		}
		t.note(func() { t.indexed++ })
	}
}

func (t *trial) readQueue(ctx context.Context) (wire.PoolQueue, error) {
	if !t.pool {
		return wire.PoolQueue{}, nil
	}
	n, _ := t.anyNode()
	p, err := n.Client.Pools.Get(ctx, upstream, 0)
	if err != nil {
		return wire.PoolQueue{}, err
	}
	return *p.Queue, nil
}

// event restarts the server or kills the deciding node, if the setup says so.
func (t *trial) event(ctx context.Context) error {
	if t.restartWith > 0 {
		return errors.Join(t.server.stop(ctx), t.server.start(ctx, t.restartWith))
	}
	queue, err := t.readQueue(ctx)
	for _, n := range t.cluster.Nodes() {
		if t.killsDecider && n.Name == queue.Node {
			t.mu.Lock()
			delete(t.sidecars, n)
			t.mu.Unlock()
			return n.Kill()
		}
	}
	return err
}

// timing is the course of a scene: the event comes after the first time.
type timing struct{ warmUp, recovery, measure time.Duration }

func (t *trial) run(ctx context.Context, times timing) error {
	working, stop := context.WithCancel(ctx)
	var work sync.WaitGroup
	work.Go(func() { t.work(working) })
	task.Sleep(ctx, times.warmUp)
	begin := time.Now().Add(times.recovery)
	failed := t.event(ctx)
	task.Sleep(ctx, time.Until(begin))
	t.mu.Lock()
	t.measuring = true
	t.mu.Unlock()
	task.Sleep(ctx, times.measure)
	t.note(func() { t.measuring = false })
	t.seconds = times.measure.Seconds()
	queue, err := t.readQueue(ctx)
	t.queue = queue
	stop()
	work.Wait()
	task.Sleep(ctx, time.Second)
	after, errAfter := t.readQueue(ctx)
	t.leaked = after.Running + after.Waiting
	return errors.Join(failed, err, errAfter, ctx.Err())
}

func (t *trial) close(ctx context.Context) error {
	if t.mock != nil {
		t.mock.Close()
	}
	if t.cluster == nil {
		return nil
	}
	return errors.Join(t.cluster.Close(), t.server.stop(ctx))
}
