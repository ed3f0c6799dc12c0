package api_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/net/holdstream"
	"github.com/openclaw/clawd/internal/platform/task"
)

// slowHolds lets the holds of the agent "slow", and all flushes, wait until release is closed.
type slowHolds struct {
	*double
	release chan struct{}
	ended   chan string   // IDs
	hurried chan struct{} // signalled by RequestFlush
}

func (s *slowHolds) Admit(ctx context.Context, c *api.Call) error {
	switch c.Hold.Agent {
	case "slow":
		if c.Blocking == api.NoBlock {
			return api.ErrWouldBlock
		}
		if err := s.AwaitFlush(ctx, 1); err != nil {
			return err
		}
	case "bug":
		panic("a bug")
	}
	return s.double.Admit(ctx, c)
}

func (s *slowHolds) EndHold(id string, _ *hold.Settlement) (uint64, error) {
	select {
	case s.ended <- id:
	default:
	}
	return 1, nil
}

func (s *slowHolds) End(_ context.Context, e *api.Ending) (err error) {
	e.Flush, err = s.EndHold(e.ID, e.Settlement)
	return err
}

func (s *slowHolds) RequestFlush(uint64) { task.Signal(s.hurried) }

func (s *slowHolds) AwaitFlush(ctx context.Context, _ uint64) error {
	select {
	case <-s.release:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// serveSlowHolds returns a backend, a function that releases its calls, and one that opens streams to it.
func serveSlowHolds(t *testing.T) (backend *slowHolds, release func(), dial func() *holdstream.Client) {
	t.Helper()
	backend = &slowHolds{newDouble(), make(chan struct{}), make(chan string, 1), make(chan struct{}, 1)}
	o := api.Options{Public: backend, Upgraded: new(sync.WaitGroup)}
	h, err := api.NewPublic(o)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(h)
	release = sync.OnceFunc(func() { close(backend.release) })
	t.Cleanup(func() {
		release()
		server.Close()
		o.Upgraded.Wait()
	})
	return backend, release, func() *holdstream.Client {
		c, err := holdstream.Dial(t.Context(), server.URL, server.Client(), nil, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
}

func opening(agent string) holdstream.Call {
	return holdstream.Call{Operation: holdstream.Open, Name: agent, Body: []byte(`{"tokens":1}`)}
}

func wantStatus(t *testing.T, c *holdstream.Client, call holdstream.Call, status int) {
	t.Helper()
	if a, err := c.Do(call, time.Minute); a.Status != status {
		t.Fatalf("%s %s: got %d %s, %v, want %d", call.Operation, call.Name, a.Status, a.Body, err, status)
	}
}

func TestAHoldThatWaitsOrPanicsDoesNotStopItsStream(t *testing.T) {
	_, release, dial := serveSlowHolds(t)
	c, slow := dial(), make(chan int, 1)
	c.Send(opening("slow"), func(a holdstream.Answer, _ error) { slow <- a.Status })
	wantStatus(t, c, opening("bug"), http.StatusInternalServerError)
	wantStatus(t, c, opening("bot"), http.StatusCreated)
	release()
	if status := <-slow; status != http.StatusCreated {
		t.Errorf("got %d", status)
	}
}

func TestAHoldThatIsGrantedAfterItsStreamIsCancelled(t *testing.T) {
	backend, release, dial := serveSlowHolds(t)
	c := dial()
	c.Send(opening("slow"), func(holdstream.Answer, error) {})
	c.Send(holdstream.Call{Operation: holdstream.End, Name: "other", Body: []byte(`{"tokens":1}`)}, func(holdstream.Answer, error) {})
	<-backend.ended
	c.Close()
	<-backend.hurried // the node has noticed
	release()
	if id := <-backend.ended; id != "h1" {
		t.Errorf("the hold %q was ended", id)
	}
}

func TestSettlementsThatWaitForTheDiskAreBounded(t *testing.T) {
	_, release, dial := serveSlowHolds(t)
	end := holdstream.Call{Operation: holdstream.End, Name: "h1", Body: []byte(`{"tokens":1}`)}
	var confirmed sync.WaitGroup
	for range 2 {
		c := dial()
		for range api.MaxStreamCalls / 2 {
			confirmed.Add(1)
			c.Send(end, func(a holdstream.Answer, err error) {
				defer confirmed.Done()
				if a.Status != http.StatusNoContent {
					t.Errorf("got %d, %v", a.Status, err)
				}
			})
		}
		wantStatus(t, c, opening(".."), http.StatusBadRequest)
	}
	wantStatus(t, dial(), end, http.StatusServiceUnavailable)
	release()
	confirmed.Wait()
	wantStatus(t, dial(), end, http.StatusNoContent)
}
