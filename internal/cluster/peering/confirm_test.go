package peering

import (
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
)

// A peer of an older version answers a push that asks for a confirmation like any other. Writes must not wait for it.
func TestWritesStopWaitingForAPeerThatDoesNotConfirm(t *testing.T) {
	table := &Peers{}
	p := &peer{table: table, outbox: &outbox{queue: make(chan push, 1)}}
	p.member.Store(&membership.Member{})
	table.Live = map[crdt.Origin]*peer{1: p}
	// push offers a page after a write has asked for confirmations, and reports whether the write would wait for its answer.
	push := func(at time.Duration, confirmed bool) bool {
		table.WantConfirmations(at.Nanoseconds())
		p.offer(push{}, at.Nanoseconds())
		queued, _ := table.WantConfirmations(at.Nanoseconds())
		<-p.outbox.queue
		asks := p.beginConfirming()
		sent, answered := table.WantConfirmations(at.Nanoseconds())
		if !slices.Equal(queued, sent) || asks != (len(sent) == 1) {
			t.Errorf("after %v: %d confirmations are on their way, then %d; the push asks for one: %v", at, len(queued), len(sent), asks)
		}
		if asks {
			p.endConfirming(confirmed)
			<-answered
		}
		return asks
	}
	got := []bool{push(0, true), push(time.Millisecond, false), push(2*time.Millisecond, false), push(2*confirmRest, true)}
	if want := []bool{true, true, false, true}; !slices.Equal(got, want) {
		t.Errorf("writes wait: %v, want %v", got, want)
	}
	p.sent.Store((2*confirmRest + confirmFor).Nanoseconds())
	if p.beginConfirming() {
		t.Error("a push asks for a confirmation that no write wants")
	}
}

func TestAnOutboxIsBoundedInBytes(t *testing.T) {
	o, frames := &outbox{queue: make(chan push, outboxPushes)}, make([]byte, OutboxBody)
	for range 2 {
		for o.offer(push{frames: frames}) {
		}
		if queued := o.empty(); queued != outboxBytes/OutboxBody {
			t.Errorf("%d large pushes were queued", queued)
		}
	}
}
