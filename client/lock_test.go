package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
)

func putPolicy(t *testing.T, c *client.Client, text string) {
	t.Helper()
	var p client.Policy
	if err := json.Unmarshal([]byte(text), &p); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Policies.Put(t.Context(), p); err != nil {
		t.Fatal(err)
	}
}

func TestALockHasOneHolder(t *testing.T) {
	t.Parallel()
	c, _ := realNode(t, t.TempDir(), "127.0.0.1:0")
	try := func(ctx context.Context) error {
		return client.Lock(ctx, c, "a", client.LockOptions{NoWait: true, TTL: time.Hour}, func(context.Context) error { return nil })
	}
	if err := try(t.Context()); !errors.Is(err, client.ErrInvalid) {
		t.Errorf("without a policy: %v, want ErrInvalid", err)
	}
	putPolicy(t, c, `{"name":"locks","match":"lock:*","limits":[{"name":"one","unit":"concurrency","capacity":1,"mode":"strict"}]}`)
	if err := client.Lock(t.Context(), c, "a", client.LockOptions{TTL: time.Hour}, try); !errors.Is(err, client.ErrDenied) {
		t.Errorf("a second holder: %v, want ErrDenied", err)
	}
	if err := try(t.Context()); err != nil {
		t.Errorf("after the release: %v", err)
	}
}
