package webhook

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/internal/platform/task"
)

// rig is a sender in virtual time. Its receiver rejects the events with one text.
type rig struct {
	*Sender
	rejects string
	lock    sync.Mutex
	counts  map[string]int
}

func newRig(dir, rejects string) *rig {
	r := &rig{rejects: rejects, counts: map[string]int{}}
	r.Sender = New(Endpoint{URL: "http://localhost", Secret: secret}, dir, slog.New(slog.DiscardHandler), func(result string) {
		r.lock.Lock()
		defer r.lock.Unlock()
		r.counts[result]++
	})
	r.client.Transport = r
	return r
}

func (r *rig) RoundTrip(req *http.Request) (*http.Response, error) {
	var e Event
	if err := json.NewDecoder(req.Body).Decode(&e); err != nil || e.Text == r.rejects {
		return &http.Response{StatusCode: http.StatusBadGateway, Body: http.NoBody}, nil
	}
	return &http.Response{StatusCode: http.StatusNoContent, Body: http.NoBody}, nil
}

// run sends the texts a millisecond apart, runs the sender for some time, and checks the counts.
func (r *rig) run(t *testing.T, d time.Duration, want map[string]int, texts ...string) {
	t.Helper()
	for _, text := range texts {
		r.Send(Event{Key: text, Text: text, Timestamp: time.Now()})
		task.Sleep(t.Context(), time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	if err := r.Run(ctx); err != nil || !maps.Equal(r.counts, want) {
		t.Errorf("%v, %v; want %v", r.counts, err, want)
	}
}

func TestARejectedEventIsRetriedAfterARestartAndBlocksNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		newRig(dir, "a").run(t, 10*time.Second, map[string]int{Retried: 4, Delivered: 1}, "a", "a", "b") // at 0, 1, 3 and 7 s
		if err := os.WriteFile(filepath.Join(dir, "msg_0"), []byte(`{"trunc`), 0o600); err != nil {
			t.Fatal(err)
		}
		newRig(dir, "").run(t, time.Second, map[string]int{Delivered: 1})
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Error(left, err)
		}
	})
}

func TestAStopStoresQueuedEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		newRig(dir, "").run(t, 0, nil, "a", "b", "c")
		newRig(dir, "").run(t, time.Second, map[string]int{Delivered: 3})
	})
}

func TestAttemptsEndAfterADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		newRig(t.TempDir(), "a").run(t, 2*maxAge, map[string]int{Retried: 153, Dropped: 1}, "a")
	})
}

func TestEventsAreDeliveredWithoutADisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		newRig(os.DevNull, "").run(t, time.Second, map[string]int{Delivered: 1}, "a")
	})
}

func TestQueuesAreBounded(t *testing.T) {
	r := newRig(os.DevNull, "")
	for i := range maxPending + 1 {
		r.Send(Event{})
		r.store(Event{Key: strconv.Itoa(i)})
	}
	if r.counts[Dropped] != 2 || len(r.pending) != maxPending {
		t.Error(r.counts, len(r.pending))
	}
}

func TestTenantsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, attempts, turn := newRig(os.DevNull, ""), 0, 0
		r.client.Transport = roundTripper(func(req *http.Request) (*http.Response, error) {
			var e Event
			attempts++
			if json.NewDecoder(req.Body).Decode(&e) == nil && e.Tenant == "quiet" {
				turn = attempts
			}
			task.Sleep(req.Context(), 100*time.Millisecond)
			return &http.Response{StatusCode: http.StatusNoContent, Body: http.NoBody}, nil
		})
		for i := range 2 * maxPending {
			r.Send(Event{Tenant: "busy", Key: strconv.Itoa(i)})
		}
		r.Send(Event{Tenant: "quiet"})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := r.Run(ctx); err != nil || turn == 0 || turn > 2 {
			t.Errorf("the event of the quiet tenant was attempt %d: %v", turn, err)
		}
	})
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }
