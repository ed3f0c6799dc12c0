package replica_test

import (
	"errors"
	"testing"

	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

// Each tenant's policies count for its own agents alone, on every node and
// after a restart, also under equal names.
func TestPoliciesBelongToATenant(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	for tenant, capacity := range map[string]int64{"default": 10, "acme": 20} {
		p := PerHour(capacity)
		p.Name, p.Match = "all", "*"
		if _, created, _, err := a.Config.PutPolicy(w.Now, tenant, p, nil); err != nil || !created {
			t.Fatal(created, err)
		}
	}
	a.FlushTo(b)
	check := func(h *Host) {
		t.Helper()
		for tenant, want := range map[string]int64{"default": 10, "acme": 20, "empty": 1000} {
			v, err := h.Explain(w.Now, &ratelimit.Request{Tenant: tenant, Agent: "bot", Tokens: Token})
			if err != nil || v.Buckets[0].Policy.Capacity != want {
				t.Errorf("%s: %d, want %d, %v", tenant, v.Buckets[0].Policy.Capacity, want, err)
			}
		}
		if list := h.Config.Policies("acme", "", "", 10); len(list) != 1 || list[0].Capacity != 20 {
			t.Errorf("%+v", list)
		}
	}
	check(a)
	check(b)
	b.Flush()
	b.Crash()
	check(b)
	if _, err := b.Config.DeletePolicy(w.Now, "empty", "all", nil); !errors.Is(err, errkind.NotFound) {
		t.Errorf("a foreign tenant's policy was found: %v", err)
	}
	if _, err := b.Config.DeletePolicy(w.Now, "acme", "all", nil); err != nil {
		t.Error(err)
	}
	if p, _, err := b.Config.Policy("default", "all"); err != nil || p.Capacity != 10 {
		t.Errorf("the other tenant's deletion took %+v %v", p, err)
	}
}
