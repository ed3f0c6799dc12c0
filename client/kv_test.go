package client_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/node"
)

// balancer sends each request to the next of its nodes.
type balancer struct {
	addrs []string
	turn  atomic.Int64
	http  http.Transport
}

func (b *balancer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Host = b.addrs[int(b.turn.Add(1))%len(b.addrs)]
	return b.http.RoundTrip(r)
}

func (b *balancer) client(t *testing.T, mode client.SessionMode, retries int) *client.Client {
	t.Helper()
	c, err := client.New(b.addrs[0], client.Options{
		HTTPClient: &http.Client{Transport: b}, Timeout: time.Minute, MaxRetries: retries, KVSession: mode,
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func threeNodes(t *testing.T) *balancer {
	b := &balancer{}
	var join []string
	for _, name := range []string{"a", "b", "c"} {
		n, err := node.Open(t.Context(), node.Options{
			Name: name, DataDir: t.TempDir(), HTTPAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", Join: join,
			DrainTimeout: time.Minute,
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := n.Close(context.Background()); err != nil {
				t.Error(err)
			}
		})
		join, b.addrs = []string{n.GossipAddr()}, append(b.addrs, n.HTTPAddr())
	}
	t.Cleanup(b.http.CloseIdleConnections)
	c, agreed := b.client(t, client.SessionOff, 0), 0
	eventually(t, "a cluster of three", func() bool {
		cluster, err := c.Cluster.Get(t.Context())
		waiting := slices.ContainsFunc(cluster.Members, func(m client.Member) bool { return m.State != client.StateReady })
		agreed++
		if err != nil || len(cluster.Members) != 3 || waiting {
			agreed = 0
		}
		return agreed == 3
	})
	return b
}

// expect returns a function that checks the results of a call.
func expect[T comparable](t *testing.T, want T) func(T, error) {
	return func(got T, err error) {
		t.Helper()
		if err != nil || got != want {
			t.Errorf("got %v, %v; want %v", got, err, want)
		}
	}
}

func TestTheStoreBehindALoadBalancer(t *testing.T) {
	b := threeNodes(t)
	for name, test := range map[string]func(*testing.T, *client.KV){
		"own writes": readsItsOwnWrites, "kinds": usesEveryKind, "watch": watchesTheLargestValue,
		"out of reach": func(t *testing.T, kv *client.KV) { fallsBack(t, b, kv) },
	} {
		t.Run(name, func(t *testing.T) { test(t, b.client(t, client.SessionStrict, 60).KV) })
	}
}

func readsItsOwnWrites(t *testing.T, kv *client.KV) {
	ctx := t.Context()
	var workers sync.WaitGroup
	for worker := range 50 {
		workers.Go(func() {
			key, etag := fmt.Sprint("own/", worker), ""
			for _, value := range []string{"1", "2", "3"} {
				var err error
				if etag, err = kv.Put(ctx, key, []byte(value), client.PutOptions{IfMatch: etag}); err != nil {
					t.Errorf("put %s: %v", key, err)
				}
				e, err := kv.Get(ctx, key)
				expect(t, value)(string(e.Value), err)
			}
			expect(t, true)(true, kv.Delete(ctx, key, ""))
			if _, err := kv.Get(ctx, key); !errors.Is(err, client.ErrNotFound) {
				t.Errorf("%s after its deletion: %v", key, err)
			}
		})
	}
	workers.Wait()
	if p := kv.Position(); strings.Count(p, ",") > 3 {
		t.Errorf("the position has grown to %s", p)
	}
}

func usesEveryKind(t *testing.T, kv *client.KV) {
	ctx := t.Context()
	for range 3 {
		n, err := kv.IncrementWithTTL(client.WithIdempotencyKey(ctx, "once"), "kinds/n", 5, time.Hour)
		expect(t, int64(5))(n.Value, err)
	}
	expires := func(key string) (bool, error) {
		e, err := kv.Get(ctx, key)
		return !e.ExpiresAt.IsZero(), err
	}
	expect(t, true)(expires("kinds/n"))
	expect(t, true)(true, kv.Persist(ctx, "kinds/n"))
	expect(t, false)(expires("kinds/n"))
	expect(t, 2)(kv.Add(ctx, "kinds/s", "b", "a"))
	expect(t, 1)(kv.WithReplicas(client.ReplicasMajority).Add(ctx, "kinds/s", "a", "c"))
	expect(t, 1)(kv.Remove(ctx, "kinds/s", "a"))
	expect(t, true)(true, kv.Expire(ctx, "kinds/s", time.Hour))
	expect(t, true)(expires("kinds/s"))
	members, err := kv.Members(ctx, "kinds/s")
	expect(t, "b c")(strings.Join(members, " "), err)
	if _, err := kv.Members(ctx, "kinds/n"); !errors.Is(err, client.ErrConflict) {
		t.Errorf("members of a counter: %v", err)
	}
	members, err = kv.WithMajorityReads().Members(ctx, "kinds/s")
	expect(t, true)(slices.Contains(members, "c"), err)
	listed, err := kv.WithMajorityReads().List(ctx, client.KeyListOptions{ListOptions: client.ListOptions{Prefix: "kinds/s"}})
	expect(t, 1)(len(listed.Keys), err)
	if _, err := kv.WithReplicas("4").Add(ctx, "kinds/more", "a"); !errors.Is(err, client.ErrInvalid) {
		t.Errorf("four replicas of three: %v", err)
	}
	expect(t, 2)(kv.DeletePrefix(ctx, "kinds/"))
	members, err = kv.Members(ctx, "kinds/s")
	expect(t, 0)(len(members), err)
}

func watchesTheLargestValue(t *testing.T, kv *client.KV) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	zeros := string(make([]byte, client.MaxValueBytes))
	if _, err := kv.Batch(ctx, []client.KVOperation{{Op: wire.OpPut, Key: "watch/zeros", Text: &zeros}}); err != nil {
		t.Fatal(err)
	}
	e, err := kv.Get(ctx, "watch/zeros")
	expect(t, true)(bytes.Equal(e.Value, []byte(zeros)), err)
	var seen []string
	for e, err := range kv.Watch(ctx, client.WatchOptions{Prefix: "watch/", Initial: true}) {
		expect(t, true)(e.Type != client.EventPut || *e.Text == zeros, err)
		seen = append(seen, e.Type)
		if e.Type == client.EventSynced {
			break
		}
	}
	expect(t, "reset put synced")(strings.Join(slices.Compact(seen), " "), nil)
}

func fallsBack(t *testing.T, b *balancer, kv *client.KV) {
	ctx := t.Context()
	if _, err := kv.WithReplicas(client.ReplicasAll).Put(ctx, "reach/k", []byte("v"), client.PutOptions{}); err != nil {
		t.Fatal(err)
	}
	const invented = "AAAAAAAAAAE.zzzzzz"
	strict, lenient := b.client(t, client.SessionStrict, -1).KV, b.client(t, client.SessionFallback, -1).KV
	strict.After(invented)
	if _, err := strict.Put(ctx, "reach/k", []byte("lost"), client.PutOptions{}); !errors.Is(err, client.ErrUnavailable) {
		t.Errorf("a strict client: %v", err)
	}
	strict.After("invalid.1") // refused for good, like a position whose writes are lost
	if _, err := strict.Get(ctx, "reach/k"); err == nil {
		t.Error("a strict client hides that its session has ended")
	}
	if _, err := strict.Get(ctx, "reach/k"); err != nil {
		t.Errorf("a strict client begins no new session: %v", err)
	}
	lenient.After(invented)
	e, err := lenient.Get(ctx, "reach/k")
	expect(t, "v")(string(e.Value), err)
	expect(t, false)(strings.Contains(lenient.Position(), "zzzzzz"), nil)
}
