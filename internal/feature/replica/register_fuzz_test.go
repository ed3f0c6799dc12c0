package replica_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
	. "github.com/openclaw/clawd/test/replicatest"
)

// After a node has accepted any value in any name space from a peer, it keeps responding and can restart.
func FuzzRegister(f *testing.F) {
	for _, s := range []struct {
		space       byte
		name, value string
	}{
		{crdt.SpaceKV, "k", "v"},
		{crdt.SpacePolicy, "p", `{"name":"p","match":"*","capacity":5,"refill_rate":1,"interval_seconds":1,"pool":"d"}`},
		{crdt.SpaceAgent, "a", ""},
		{crdt.SpaceReset, "a", ""},
		{crdt.SpaceMember, "0000000000000001", "left"},
		{crdt.SpaceAPIKey, "00000000000000ff", `{"role":"admin","tenant":"t","hash":"00"}`},
		{crdt.SpaceTenant, "t", `{"quota":{"agents":1}}`},
		{crdt.SpaceClaim, "x/0000000000000007", "\x01\x02"},
		{crdt.SpaceOnce, "x/0000000000000007", "\x01\x02"},
		{crdt.SpacePrice, "m/0", `{"currency":"USD","input_per_million":"1","output_per_million":"2"}`},
		{crdt.SpaceHold, "7/7/1", "\x01\x02"},
		{crdt.SpacePool, "d", `{"name":"d","capacity_per_second":10}`},
		{crdt.SpacePool, "e", `{"learning":{"name":"e","upstream":"api","learn_slots":true}}`},
		{crdt.SpaceLedger, "d", `{"founders":[1,7],"first":true}`},
		{crdt.SpaceShare, "d/7", `{"node":7,"epoch":1,"chapters":[]}`},
		{crdt.SpaceRates, "7", `{"epoch":1}`},
	} {
		f.Add(s.space, "t", s.name, []byte(s.value), "", uint64(1), false)
	}
	f.Fuzz(func(t *testing.T, space byte, tenant, name string, value []byte, meta string, version uint64, deleted bool) {
		page := &antientropy.Page{
			Cluster: "test", From: 7, Run: crdt.Run{Origin: 7, Node: 7, Name: "n7", Started: 1}, Session: 1, Upto: 1, Complete: true,
			Entries: []crdt.Entry{{
				Kind: crdt.KindRegister, Key: crdt.RegisterKey{Space: space, Tenant: tenant, Name: name}.Encode(),
				Register: crdt.Register{Value: value, Meta: meta, Deleted: deleted, Version: crdt.HLC(version), Writer: 7, Origin: 7, Seq: 1},
			}},
		}
		page, err := antientropy.DecodePage(page.Append(nil))
		if err != nil {
			return
		}
		now := crdt.Instant{Wall: 1_700_000_000_000, Mono: int64(time.Second)}
		store, err := storage.New(storage.NewMemory())
		if err != nil {
			t.Fatal(err)
		}
		for run := range crdt.Origin(2) {
			r, err := replica.Open(replica.Options{
				Cluster: "test", Node: 1, Name: "n", Run: 1 + run, Store: store, Default: PerHour(1000), Idle: 24 * time.Hour, Seed: 1,
				Refill: refill.New(refill.Options{Self: 1}),
			}, now)
			if err != nil {
				t.Fatalf("start %d: %v", run, err)
			}
			_, _ = r.Peers.MergePush(now, page) // it may be refused
			var out bucket.Outcome
			if err := r.Buckets.Consume(now, &ratelimit.Request{Tenant: tenant, Agent: "a", Tokens: 1}, &out); err != nil && tenant != "" {
				t.Logf("consume: %v", err)
			}
			if _, err := r.Collect(now, 8); err != nil {
				t.Fatalf("collect: %v", err)
			}
			r.Config.Policies(tenant, "", "", 10)
			r.Config.Pools(tenant, "", "", 10)
			r.Billing.Prices(tenant, "", "", 10)
			if _, _, err := r.KV.List(now, tenant, keyvalue.Page{Limit: 10}); err != nil {
				t.Fatalf("list: %v", err)
			}
			flush := r.Peers.BeginFlush(now)
			err = store.Commit(flush.Batch, true)
			r.Peers.EndFlush(flush, now, err)
			if err != nil {
				t.Fatalf("flush: %v", err)
			}
			now.Wall += 1000
			now.Mono += int64(time.Second)
			r.Tick(now)
		}
	})
}
