//go:build system && root

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/cluster"
)

const (
	smallBudget = 30
	// spreadNames is how many keys or pools a feature uses, so that each node decides some.
	spreadNames = 9
)

// workload uses the features of a cluster, and remembers what the nodes have confirmed.
type workload struct {
	t       *testing.T
	cluster *cluster.Cluster

	released   []string // locks
	checkpoint string   // the key of the last confirmed one

	mu        sync.Mutex
	histories map[string][]porcupine.Operation
}

var features = []struct {
	name string
	use  func(w *workload, n *cluster.Node, number int) error
}{
	{"`consume`", func(w *workload, n *cluster.Node, _ int) error { return w.consume(n, "plain") }},
	{"Strict budget", func(w *workload, n *cluster.Node, _ int) error { return w.consume(n, "large") }},
	{"Hold and settlement", (*workload).hold},
	{"Plain write", (*workload).put},
	{"Conditional write to a majority", (*workload).swap},
	{"Lock by `If-None-Match`", (*workload).lock},
	{"Turn in a pool", (*workload).turn},
	{"Checkpoint of a chat, by majority", (*workload).chat},
}

func newWorkload(t *testing.T, f *cluster.Cluster) *workload {
	for i := range spreadNames {
		var pool client.Pool
		must(t, json.Unmarshal(fmt.Appendf(nil, `{"name":"gpu%d","upstream":"own%[1]d","max_calls":100}`, i), &pool))
		_, err := f.Nodes()[0].Client.Pools.Put(t.Context(), pool)
		must(t, err)
	}
	const budget = `"unit":"tokens","window":{"unit":"month"},"capacity":`
	for name, limit := range map[string]string{
		"large": budget + "1000000", "small": fmt.Sprint(budget, smallBudget),
	} {
		var p client.Policy
		text := fmt.Appendf(nil, `{"name":%q,"match":"%[1]s*","limits":[{"name":"limit","mode":"strict",%s}]}`, name, limit)
		must(t, json.Unmarshal(text, &p))
		putPolicy(t, p, f.Nodes()...)
	}
	putPolicy(t, tight("plain", "plain", 1000, 1000), f.Nodes()...)
	w := &workload{t: t, cluster: f, histories: map[string][]porcupine.Operation{}}
	for _, n := range f.Nodes() {
		must(t, cluster.Until(within(t, patience), func(context.Context) error { return w.consume(n, "large") }))
	}
	return w
}

func (w *workload) consume(n *cluster.Node, agent string) error {
	d, err := n.Client.Agents.Consume(w.t.Context(), agent, 1)
	if err == nil && !d.Allowed {
		return client.ErrDenied
	}
	return err
}

func (w *workload) openHold(n *cluster.Node, agent string) (id string, err error) {
	d, err := n.Client.Holds.Create(w.t.Context(), agent, client.HoldRequest{Tokens: new(int64(1))})
	if err == nil && !d.Allowed {
		err = client.ErrDenied
	}
	return d.ID, err
}

func (w *workload) hold(n *cluster.Node, _ int) error {
	id, err := w.openHold(n, "large-holds")
	if err == nil {
		_, err = n.Client.Holds.Settle(w.t.Context(), id, 1)
	}
	return err
}

func (w *workload) put(n *cluster.Node, number int) error {
	_, err := n.Client.KV.Put(w.t.Context(), fmt.Sprint("plain/", number), []byte("value"), client.PutOptions{})
	return err
}

// lock releases its lock also if the outcome of taking it is unknown.
func (w *workload) lock(n *cluster.Node, number int) error {
	key := fmt.Sprint("lock/", number)
	_, taken := n.Client.KV.Put(w.t.Context(), key, []byte("mine"), client.PutOptions{IfNoneMatch: "*", TTL: time.Hour})
	if taken == nil || errors.Is(taken, client.ErrOutcomeUnknown) {
		if err := n.Client.KV.Delete(w.t.Context(), key, ""); err != nil && !errors.Is(err, client.ErrNotFound) {
			return err
		}
	}
	w.released = append(w.released, key)
	return taken
}

func (w *workload) turn(n *cluster.Node, number int) error {
	turn := wire.Turn{ID: fmt.Sprint(number), State: wire.TurnWaiting, Upstream: fmt.Sprint("own", number%spreadNames), Wait: time.Second}
	answer, err := n.Client.Pools.Turn(w.t.Context(), "plain", &turn)
	if err != nil || answer.State != wire.TurnRunning {
		return errors.Join(err, fmt.Errorf("the turn is %q", answer.State))
	}
	turn.State = wire.TurnEnded
	turn.Wait = 0
	_, err = n.Client.Pools.Turn(w.t.Context(), "plain", &turn)
	return err
}

// chat finds the newest checkpoint and adds one, as the adapters do. The last one came through the
// other node, whose client has another position.
func (w *workload) chat(n *cluster.Node, number int) error {
	kv := n.Client.KV.WithMajorityReads().WithReplicas(client.ReplicasMajority)
	newest, err := kv.List(w.t.Context(), client.KeyListOptions{ListOptions: client.ListOptions{Prefix: "chat/", Limit: 1}})
	if err != nil {
		return err
	}
	if w.checkpoint != "" && (len(newest.Keys) == 0 || newest.Keys[0].Key > w.checkpoint) {
		w.t.Errorf("%s lacks the confirmed %s", n.Name, w.checkpoint)
	}
	key := fmt.Sprint("chat/", 999_999-number)
	if _, err = kv.Put(w.t.Context(), key, []byte("turn"), client.PutOptions{}); err == nil {
		w.checkpoint = key
	}
	return err
}

// confirmedSwaps is the model of swaps that are confirmed or unknown. An unknown one never returns,
// so it can come last. Refused swaps are left out, so no later swap may follow from them.
var confirmedSwaps = porcupine.Model{
	Init: swapModel.Init,
	Step: func(state, input, confirmed any) (bool, any) {
		if s := input.(swap); s.expected == state {
			return true, s.next
		}
		return !confirmed.(bool), state
	},
}

func (w *workload) swap(n *cluster.Node, number int) error {
	key := fmt.Sprint("swap/", number%spreadNames)
	have, err := n.Client.KV.Get(w.t.Context(), key)
	condition := client.PutOptions{IfMatch: have.ETag}
	if errors.Is(err, client.ErrNotFound) {
		condition.IfNoneMatch = "*"
	} else if err != nil {
		return err
	}
	in, began := swap{expected: string(have.Value), next: fmt.Sprint(rand.Uint64())}, w.cluster.Since()
	_, err = n.Client.KV.WithReplicas(client.ReplicasMajority).Put(w.t.Context(), key, []byte(in.next), condition)
	if _, answered := errors.AsType[*client.Error](err); !answered || errors.Is(err, client.ErrOutcomeUnknown) {
		w.record(key, in, began, err == nil)
	}
	if errors.Is(err, client.ErrPrecondition) {
		return nil
	}
	return err
}

func (w *workload) record(key string, in swap, began time.Duration, confirmed bool) {
	op := porcupine.Operation{Input: in, Output: confirmed, Call: int64(began), Return: math.MaxInt64}
	if confirmed {
		op.Return = int64(w.cluster.Since())
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.histories[key] = append(w.histories[key], op)
}

// checkWrites compares the final state with what the clients were told.
func (w *workload) checkWrites() {
	kv := w.cluster.Nodes()[0].Client.KV
	for key := range w.histories {
		last, err := kv.Get(w.t.Context(), key)
		if !errors.Is(err, client.ErrNotFound) {
			must(w.t, err)
		}
		w.record(key, swap{expected: string(last.Value)}, w.cluster.Since(), true)
		if !porcupine.CheckOperations(confirmedSwaps, w.histories[key]) {
			w.t.Errorf("a confirmed write of %s is lost, or a refused one has taken effect: %v", key, w.histories[key])
		}
	}
	for _, key := range w.released {
		if _, err := kv.Get(w.t.Context(), key); !errors.Is(err, client.ErrNotFound) {
			w.t.Errorf("the released %s is back: %v", key, err)
		}
	}
}

func (w *workload) spendBudget(nodes []*cluster.Node) (spent int) {
	for _, n := range nodes {
		for spent <= smallBudget && w.consume(n, "small") == nil {
			spent++
		}
	}
	return spent
}
