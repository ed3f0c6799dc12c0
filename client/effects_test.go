package client

import (
	"net/http"
	"testing"

	"github.com/openclaw/clawd/api/wire"
)

func TestWritesDoNotWaitForEffectsThatNobodyReads(t *testing.T) {
	f := &fakeNode{t: t}
	c, ctx := f.client(Options{}), t.Context()
	for _, write := range []func(){
		func() { _ = c.Agents.Reset(ctx, "a") },
		func() { _ = c.Agents.Delete(ctx, "a") },
		func() { _, _ = c.Policies.Put(ctx, Policy{Name: "p"}) },
		func() { _ = c.Policies.Delete(ctx, "p") },
		func() { _, _ = c.Prices.Put(ctx, Price{Model: "m"}) },
		func() { _, _ = c.Prices.Correct(ctx, Price{Model: "m"}, "a typo") },
	} {
		f.then(reply(http.StatusOK, "{}"))
		write()
	}
	if len(f.asked) != 6 {
		t.Fatalf("the node got %d requests", len(f.asked))
	}
	for _, r := range f.asked {
		if got := r.header.Get("Prefer"); got != wire.PreferNoEffects {
			t.Errorf("%s prefers %q", r.line, got)
		}
	}
}
