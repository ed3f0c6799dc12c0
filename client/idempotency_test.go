package client

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
)

// A call with an idempotency key is repeated with the same key when its response was lost or
// the first attempt is still running. Without a key it is not repeated.
func TestCallsWithAKeyAreRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := (&fakeNode{t: t}).then(fails(errReset)).then(reply(409, `{"status":409}`, "Retry-After: 1")).then(reply(200, `{"allowed":true}`))
		c := node.client(Options{})
		d, err := c.Agents.Consume(WithIdempotencyKey(t.Context(), "k-1"), "bot", 5)
		if err != nil || !d.Allowed || len(node.asked) != 3 {
			t.Fatalf("%+v, %v after %d attempts", d, err, len(node.asked))
		}
		for _, r := range node.asked {
			if got := r.header.Get("Idempotency-Key"); got != `"k-1"` {
				t.Errorf("the key was %q", got)
			}
		}
	})
	node := (&fakeNode{t: t}).then(fails(errReset))
	if _, err := node.client(Options{}).Agents.Consume(context.Background(), "bot", 5); err == nil || len(node.asked) != 1 {
		t.Errorf("%d attempts without a key, %v", len(node.asked), err)
	}
}

// A route without idempotency keys is not called twice because of one.
func TestOtherCallsIgnoreTheKey(t *testing.T) {
	node := (&fakeNode{t: t}).then(fails(errReset))
	if err := node.client(Options{}).Agents.Reset(WithIdempotencyKey(t.Context(), "k"), "bot"); err == nil || len(node.asked) != 1 {
		t.Errorf("%d attempts, %v", len(node.asked), err)
	}
}

func TestOnlyTheClientsOwnKeysAreShortLived(t *testing.T) {
	for stated, want := range map[string]string{"": `"clawd-retry:`, "k-1": `"k-1"`} {
		node := (&fakeNode{t: t}).then(reply(201, `{"allowed":true,"id":"h"}`))
		_, err := node.client(Options{}).Holds.Create(WithIdempotencyKey(t.Context(), stated), "bot", HoldRequest{})
		if got := node.asked[0].header.Get("Idempotency-Key"); err != nil || !strings.HasPrefix(got, want) {
			t.Errorf("the key is %s, want the prefix %s: %v", got, want, err)
		}
	}
}
