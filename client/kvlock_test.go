package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
)

func noWork(context.Context, int64) error { return nil }

var noWait = client.KVLockOptions{Wait: -1}

func TestHoldersOfAKVLockTakeTurnsWithRisingTokens(t *testing.T) {
	t.Parallel()
	c := threeNodes(t).client(t, client.SessionStrict, 0)
	var inside, last atomic.Int64
	var workers sync.WaitGroup
	for range 6 {
		workers.Go(func() {
			err := c.KV.Lock(t.Context(), "a", client.KVLockOptions{Wait: client.WaitForever}, func(ctx context.Context, token int64) error {
				defer inside.Add(-1)
				if holders, earlier := inside.Add(1), last.Swap(token); holders != 1 || token <= earlier {
					t.Errorf("%d holders, and the token %d after %d", holders, token, earlier)
				}
				return c.KV.Lock(ctx, "a", noWait, noWork)
			})
			if !errors.Is(err, client.ErrLockBusy) || errors.Is(err, client.ErrLockLost) {
				t.Errorf("a second holder: %v, want ErrLockBusy", err)
			}
		})
	}
	workers.Wait()
}

func TestAKVLockReportsItsLoss(t *testing.T) {
	t.Parallel()
	c, stop := realNode(t, t.TempDir(), "127.0.0.1:0")
	short := client.KVLockOptions{TTL: 3 * time.Second}
	overwrite := func(ctx context.Context, _ int64) error {
		_, err := c.KV.Put(ctx, "a", []byte("successor"), client.PutOptions{TTL: time.Hour})
		return err
	}
	if err := c.KV.Lock(t.Context(), "a", short, overwrite); !errors.Is(err, client.ErrLockLost) {
		t.Errorf("overwritten before the release: %v, want ErrLockLost", err)
	}
	if e, err := c.KV.Get(t.Context(), "a"); err != nil || string(e.Value) != "successor" {
		t.Errorf("the release has left %q, %v", e.Value, err)
	}
	if err := c.KV.Persist(t.Context(), "a"); err != nil {
		t.Fatal(err)
	}
	if err := c.KV.Lock(t.Context(), "a", short, noWork); !errors.Is(err, client.ErrConflict) {
		t.Errorf("a key without an expiry: %v, want ErrConflict", err)
	}
	for _, cause := range []func(){func() { _ = c.KV.Delete(t.Context(), "b", "") }, stop} {
		err := c.KV.Lock(t.Context(), "b", short, func(ctx context.Context, _ int64) error {
			cause()
			<-ctx.Done()
			return nil
		})
		if !errors.Is(err, client.ErrLockLost) {
			t.Errorf("got %v, want ErrLockLost", err)
		}
	}
}

// lossy loses the answer of every other write, after the node has carried the write out.
type lossy struct {
	http.Transport
	writes atomic.Int64
	isDeaf bool   // it loses the answers of all writes
	onLoss func() // may be nil
}

func (l *lossy) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := l.Transport.RoundTrip(r)
	if err != nil || r.Method == http.MethodGet {
		return resp, err
	}
	isOdd := l.writes.Add(1)%2 == 1
	if !isOdd && !l.isDeaf && r.Method != http.MethodDelete {
		return resp, nil
	}
	if l.onLoss != nil {
		l.onLoss()
	}
	return nil, errors.Join(io.ErrUnexpectedEOF, resp.Body.Close())
}

func TestAKVLockSurvivesLostAnswers(t *testing.T) {
	t.Parallel()
	other, _ := realNode(t, t.TempDir(), "127.0.0.1:0")
	through := func(network *lossy) *client.KV {
		t.Cleanup(network.CloseIdleConnections)
		c, err := client.New(other.BaseURL(), client.Options{HTTPClient: &http.Client{Transport: network}})
		if err != nil {
			t.Fatal(err)
		}
		return c.KV
	}
	network := &lossy{}
	err := through(network).Lock(t.Context(), "a", client.KVLockOptions{TTL: 5 * time.Second, Wait: -1}, func(ctx context.Context, _ int64) error {
		eventually(t, "two renewals", func() bool { return network.writes.Load() >= 6 || ctx.Err() != nil })
		if err := other.KV.Lock(ctx, "a", noWait, noWork); !errors.Is(err, client.ErrLockBusy) {
			t.Errorf("a second holder: %v, want ErrLockBusy", err)
		}
		return nil
	})
	if err = errors.Join(err, other.KV.Lock(t.Context(), "a", noWait, noWork)); err != nil {
		t.Error(err)
	}

	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	if err := through(&lossy{isDeaf: true, onLoss: giveUp}).Lock(ctx, "a", noWait, noWork); !errors.Is(err, context.Canceled) {
		t.Errorf("a caller that gives up: %v", err)
	}
	if err := other.KV.Lock(t.Context(), "a", noWait, noWork); err != nil {
		t.Errorf("after a caller has given up: %v", err)
	}
}

// delaying cancels its caller during a PUT. A caller that stops waiting leaves that PUT on its way.
type delaying struct {
	http.Transport
	cancel context.CancelFunc
	late   *http.Request
}

func (d *delaying) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodPut {
		return d.Transport.RoundTrip(r)
	}
	d.cancel()
	if err := r.Context().Err(); err != nil {
		d.late = r.Clone(context.WithoutCancel(r.Context()))
		return nil, err
	}
	return d.Transport.RoundTrip(r)
}

func TestACancelledAttemptLeavesNoLock(t *testing.T) {
	t.Parallel()
	other, _ := realNode(t, t.TempDir(), "127.0.0.1:0")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	network := &delaying{cancel: cancel}
	t.Cleanup(network.CloseIdleConnections)
	c, err := client.New(other.BaseURL(), client.Options{HTTPClient: &http.Client{Transport: network}})
	if err != nil {
		t.Fatal(err)
	}
	err = c.KV.Lock(ctx, "a", noWait, func(context.Context, int64) error { return errors.New("the work has begun") })
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the cancellation", err)
	}
	if network.late != nil {
		resp, err := network.Transport.RoundTrip(network.late)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
	}
	if err := other.KV.Lock(t.Context(), "a", noWait, noWork); err != nil {
		t.Errorf("the next worker: %v", err)
	}
}
