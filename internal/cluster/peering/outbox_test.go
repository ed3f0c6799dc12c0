package peering

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/internal/platform/task"
)

// post records what an outbox sends. Until open is closed it holds each send.
type post struct {
	open chan struct{}

	mu   sync.Mutex
	got  []string
	lost int
	err  error
}

func (p *post) ready(context.Context) {}

func (p *post) close() {}

func (p *post) send(ctx context.Context, next push) error {
	select {
	case <-p.open:
	case <-ctx.Done():
		return ctx.Err()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.got = append(p.got, string(next.frames))
	return p.err
}

func (p *post) dropped(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lost += n
}

func (p *post) sent() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return fmt.Sprint(p.got)
}

func TestAnOutboxJoinsWhatWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := task.NewGroup(t.Context())
		p := &post{open: make(chan struct{})}
		o := newOutbox(g, "push", p)
		o.offer(push{frames: []byte("1")})
		synctest.Wait() // the first is on its way
		shared := append(make([]byte, 0, 16), '2')
		for _, frames := range [][]byte{shared, []byte("3"), []byte("4")} {
			o.offer(push{frames: frames})
		}
		close(p.open)
		synctest.Wait()
		if p.sent() != "[1 234]" {
			t.Errorf("sent %s, want [1 234]", p.sent())
		}
		if rest := shared[1:cap(shared)]; !bytes.Equal(rest, make([]byte, len(rest))) {
			t.Errorf("what other outboxes share was appended to in place: %q", rest)
		}
		if err := g.Stop(); err != nil {
			t.Error(err)
		}
	})
}

func TestAnOutboxIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := task.NewGroup(t.Context())
		o := newOutbox(g, "push", &post{open: make(chan struct{})})
		taken := 0
		for range 3 * outboxPushes {
			if o.offer(push{frames: []byte("x")}) {
				taken++
			}
			synctest.Wait()
		}
		if taken != outboxPushes+1 { // one of them is being sent
			t.Errorf("took %d pushes, want %d", taken, outboxPushes+1)
		}
		o.close()
		_ = g.Stop()
	})
}

func TestAFailedPushDropsTheRestAndGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := task.NewGroup(t.Context())
		p := &post{open: make(chan struct{}), err: errors.New("refused")}
		o := newOutbox(g, "push", p)
		o.offer(push{frames: []byte("1")})
		synctest.Wait()
		o.offer(push{frames: []byte("2")})
		o.offer(push{frames: []byte("3")})
		close(p.open)
		synctest.Wait()
		p.mu.Lock()
		if p.lost != 2 {
			t.Errorf("%d pushes were counted as dropped, want 2", p.lost)
		}
		p.err = nil
		p.mu.Unlock()
		o.offer(push{frames: []byte("4")})
		time.Sleep(outboxRecover) // of the bubble's time
		synctest.Wait()
		if p.sent() != "[1 4]" {
			t.Errorf("sent %s, want [1 4]", p.sent())
		}
		_ = g.Stop()
	})
}

func TestPushesOfBillsGatherUnlessSomebodyWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := task.NewGroup(t.Context())
		p := &post{open: make(chan struct{})}
		close(p.open)
		o := newOutbox(g, "push", p)
		defer o.close()
		offer := func(frames string, mayWait bool, then time.Duration, want string) {
			t.Helper()
			o.offer(push{frames: []byte(frames), mayWait: mayWait})
			time.Sleep(then) // of the bubble's time
			synctest.Wait()
			if p.sent() != want {
				t.Fatalf("after push %s, the outbox has sent %s, want %s", frames, p.sent(), want)
			}
		}
		offer("1", true, 0, "[1]")
		offer("2", true, gatherFor/2, "[1]")
		offer("3", true, gatherFor/2, "[1 23]")
		offer("4", true, 0, "[1 23]")
		offer("5", false, 0, "[1 23 45]")
		offer("6", true, 0, "[1 23 45]")
		o.hurry()
		synctest.Wait()
		if want := "[1 23 45 6]"; p.sent() != want {
			t.Errorf("a write waits for replicas, and the outbox has sent %s, want %s", p.sent(), want)
		}
	})
}
