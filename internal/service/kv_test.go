package service

import (
	"encoding/json"
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

func put(key, value string) api.Put {
	return api.Put{Tenant: api.DefaultTenant, Key: key, Value: []byte(value), ContentType: "text/plain"}
}

func TestConditionsGuardWrites(t *testing.T) {
	p, ctx := newRestUser(t).service, t.Context()
	first := put("k", "1")
	first.Cond = api.Condition{NoneMatch: []string{"*"}}
	w, err := p.PutKey(ctx, first)
	if err != nil || !w.Created {
		t.Fatalf("%+v, %v", w, err)
	}
	if _, err := p.PutKey(ctx, first); !errors.Is(err, api.ErrPrecondition) {
		t.Errorf("a second creation: %v", err)
	}
	second := put("k", "2")
	second.Cond = api.Condition{Match: []string{w.Version}}
	again, err := p.PutKey(ctx, second)
	if err != nil || again.Created || again.Version == w.Version {
		t.Errorf("%+v, %v", again, err)
	}
	if _, err := p.PutKey(ctx, second); !errors.Is(err, api.ErrPrecondition) {
		t.Errorf("a write over a newer version: %v", err)
	}
	if err := p.DeleteKey(ctx, api.DefaultTenant, "k", api.Condition{Match: []string{w.Version}}); !errors.Is(err, api.ErrPrecondition) {
		t.Errorf("a deletion of a newer version: %v", err)
	}
	if r, err := p.GetKey(ctx, api.DefaultTenant, "k"); err != nil || string(r.Value) != "2" || r.Version != again.Version {
		t.Errorf("%+v, %v", r, err)
	}
	if err := p.DeleteKey(ctx, api.DefaultTenant, "k", api.Condition{}); err != nil {
		t.Error(err)
	}
	if _, err := p.GetKey(ctx, api.DefaultTenant, "k"); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("a deleted key: %v", err)
	}

	policy := ratelimit.Policy{Name: "p", Match: "p*", Capacity: 1, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(1)}
	pw, err := p.PutPolicy(ctx, api.DefaultTenant, policy, api.Condition{NoneMatch: []string{"*"}})
	if err != nil || !pw.Created {
		t.Fatalf("%+v, %v", pw, err)
	}
	if _, err := p.PutPolicy(ctx, api.DefaultTenant, policy, api.Condition{Match: []string{"other"}}); !errors.Is(err, api.ErrPrecondition) {
		t.Errorf("%v", err)
	}
	if list, more, err := p.ListPolicies(ctx, api.Page{Tenant: api.DefaultTenant, Limit: 1}); err != nil || more || len(list) != 1 {
		t.Errorf("%+v, %v, %v", list, more, err)
	}
	if err := p.DeletePolicy(ctx, api.DefaultTenant, "p", api.Condition{Match: []string{pw.Version}}); err != nil {
		t.Error(err)
	}
	if err := p.DeletePolicy(ctx, api.DefaultTenant, "p", api.Condition{}); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("a second deletion: %v", err)
	}
}

func TestABatchOfOperationsAnswersEachOnItsOwn(t *testing.T) {
	p, ctx := newRestUser(t).service, t.Context()
	ops := []api.Operation{
		{Op: wire.OpPut, Put: put("a", "1")},
		{Op: wire.OpIncrement, Put: api.Put{Key: "n"}, By: math.MaxInt64},
		{Op: wire.OpIncrement, Put: api.Put{Key: "n"}, By: 1},
		{Op: wire.OpIncrement, Put: api.Put{Key: "a"}, By: 1},
		{Op: wire.OpGet, Put: api.Put{Key: "a"}},
		{Op: wire.OpDelete, Put: api.Put{Key: "a"}},
		{Op: wire.OpGet, Put: api.Put{Key: "a"}},
		{Op: wire.OpPut, Put: put("n", "over a counter")},
	}
	out := make([]api.Outcome, len(ops))
	if err := p.BatchKeys(ctx, api.DefaultTenant, ops, out); err != nil {
		t.Fatal(err)
	}
	for i, want := range []error{nil, nil, api.ErrInvalid, api.ErrConflict, nil, nil, api.ErrNotFound, api.ErrConflict} {
		if !errors.Is(out[i].Err, want) {
			t.Errorf("operation %d: %v, want %v", i, out[i].Err, want)
		}
	}
	if out[1].Record.Number != math.MaxInt64 || string(out[4].Record.Value) != "1" {
		t.Errorf("%+v", out)
	}
}

func TestListingsEndByCountAndBySize(t *testing.T) {
	p := newRestUser(t).service
	ctx := t.Context()
	for _, key := range []string{"a", "b", "c"} {
		put := api.Put{Tenant: api.DefaultTenant, Key: key, Value: make([]byte, 100)}
		if _, err := p.PutKey(ctx, put); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		page api.Page
		keys int
		more bool
	}{
		{api.Page{Limit: 3}, 3, false},
		{api.Page{Limit: 2}, 2, true},
		{api.Page{Limit: 3, After: "a"}, 2, false},
		{api.Page{Limit: 3, MaxBytes: 150}, 2, true},
		{api.Page{Limit: 3, MaxBytes: 250}, 3, false},
		{api.Page{Limit: 3, Prefix: "x"}, 0, false},
	} {
		c.page.Tenant = api.DefaultTenant
		keys, more, err := p.ListKeys(ctx, c.page, true)
		if err != nil || len(keys) != c.keys || more != c.more {
			t.Errorf("%+v: %d keys, more %v, %v; want %d, %v", c.page, len(keys), more, err, c.keys, c.more)
		}
	}
}

// A batch reports the rejection of each operation.
func TestQuotaInABatchOfOperations(t *testing.T) {
	t.Parallel()
	g := newKeyHolder(t)
	g.expect(201, "PUT", "/v1/tenants/acme", `{"quota":{"kv_bytes":40}}`, g.admin, nil)
	batch := `{"operations":[{"op":"put","key":"a","value":"eA=="},{"op":"put","key":"b","value":"` + strings.Repeat("eHh4", 20) + `"}]}`
	var answer json.RawMessage
	g.expect(200, "POST", "/v1/kv", batch, g.issue(`{"role":"consumer","tenant":"acme"}`).Key, &answer)
	if text := string(answer); !strings.Contains(text, "quota of kv_bytes") || !strings.Contains(text, "201") {
		t.Error(text)
	}
}
