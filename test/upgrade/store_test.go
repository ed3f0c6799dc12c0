//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/cluster"
)

func TestBothReleasesShareOneStore(t *testing.T) {
	t.Parallel()
	before, now := binaries(t, lastRelease(t))
	f, ctx := cluster.New(now, t.TempDir()), within(t)
	t.Cleanup(func() { end(t, f) })
	for _, name := range []string{"a", "b"} {
		n, err := f.Add(name)
		must(t, err)
		n.SetBinary(before)
	}
	must(t, f.StartAll(ctx))
	upgraded, old := f.Nodes()[0], f.Nodes()[1]
	expect := func(n *cluster.Node, want map[string]string) {
		t.Helper()
		must(t, cluster.Until(ctx, func(ctx context.Context) error { return hasKeys(ctx, n, want) }))
	}
	upgrade := func(n *cluster.Node) {
		must(t, n.Stop())
		n.SetBinary(now)
		must(t, n.Start(ctx))
	}

	kv := old.Client.KV
	for _, key := range []string{"session", "persisted", "deleted"} {
		must(t, failure(kv.Put(ctx, key, []byte(key), client.PutOptions{TTL: time.Hour})))
	}
	must(t, failure(kv.Increment(ctx, "counter", 3)))
	must(t, kv.Delete(ctx, "counter", ""))
	must(t, failure(kv.Increment(ctx, "counter", 5)))
	want := map[string]string{"session": "session for 1h0m0s", "persisted": "persisted for 1h0m0s", "deleted": "deleted for 1h0m0s", "counter": "5"}
	// Since 0.7.0, a value above 16 KiB is stored apart from its key.
	large := strings.Repeat("document ", 4000)
	must(t, failure(kv.Put(ctx, "large", []byte(large), client.PutOptions{TTL: time.Hour})))
	want["large"] = large + " for 1h0m0s"
	expect(upgraded, want)
	upgrade(upgraded)
	expect(upgraded, want)

	must(t, f.Assembled(ctx, upgraded, old))
	kv = upgraded.Client.KV
	claim, _ := http.NewRequestWithContext(ctx, http.MethodPut, upgraded.Client.BaseURL()+"/v1/kv/job", nil)
	claim.Header.Set("If-None-Match", "*")
	resp, err := http.DefaultClient.Do(claim)
	must(t, err)
	must(t, resp.Body.Close())
	if decided := resp.Header.Get("Clawd-Decided"); resp.StatusCode/100 != 2 || decided != "cluster" {
		t.Errorf("a conditional write beside an old node has status %d, and was decided %q", resp.StatusCode, decided)
	}
	must(t, kv.Expire(ctx, "session", 24*time.Hour))
	must(t, kv.Persist(ctx, "persisted"))
	must(t, kv.Delete(ctx, "deleted", ""))
	must(t, failure(kv.Increment(ctx, "counter", 1)))
	must(t, failure(kv.AddWithTTL(ctx, "set", 2*time.Hour, "z", "y", "x")))
	must(t, failure(kv.Remove(ctx, "set", "y")))
	must(t, cluster.Until(ctx, func(ctx context.Context) error {
		return failure(kv.WithReplicas("all").Put(ctx, "last", []byte("last"), client.PutOptions{}))
	}))
	want = map[string]string{"session": "session for 24h0m0s", "persisted": "persisted", "counter": "6", "last": "last"}
	want["large"] = large + " for 1h0m0s"
	expect(old, want)

	must(t, upgraded.Stop())
	upgrade(old)
	want["set"] = "[z x] for 2h0m0s"
	expect(old, want)
	if _, err := old.Client.KV.Get(ctx, "deleted"); err == nil {
		t.Error("a deleted key has returned")
	}
}

// hasKeys compares keys with their content and the hours until they expire.
func hasKeys(ctx context.Context, n *cluster.Node, want map[string]string) error {
	for key, text := range want {
		e, err := n.Client.KV.Get(ctx, key)
		if err != nil {
			return err
		}
		got := string(e.Value)
		if e.Counter != nil {
			got = fmt.Sprint(*e.Counter)
		} else if key == "set" {
			members, err := n.Client.KV.Members(ctx, key)
			if err != nil {
				return err
			}
			got = fmt.Sprint(members)
		}
		if !e.ExpiresAt.IsZero() {
			got += fmt.Sprint(" for ", time.Until(e.ExpiresAt).Round(time.Hour))
		}
		if got != text {
			return fmt.Errorf("%s has %q under %s, want %q", n.Name, got, key, text)
		}
	}
	return nil
}
