package hold

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
)

// After a start, some parts of a forgotten hold may be on the disk and others not.
func TestAForgottenHoldStaysForgottenAtAStart(t *testing.T) {
	var times Times
	times.SetDefaults()
	table := func() Table {
		return NewTable(Config{Node: 1, Run: 2, Times: times, Max: 100, GroupsOf: func(string, string) []string { return nil }})
	}
	now := crdt.Instant{Wall: 1_700_000_000_000, Mono: int64(time.Hour)}
	first, next := table(), table()
	id := first.Open(now, Terms{Tenant: "default", Agent: "bot", Held: Amount{Tokens: token}}, crdt.BucketKey{Tenant: "default", Agent: "bot"}.Encode(), time.Minute, true).ID
	first.WriteSegments(now, func(key crdt.RegisterKey, value []byte) {
		if err := next.MergeSegment(now, key.Name, value); err != nil {
			t.Fatal(err)
		}
	})
	if !next.Has(id) {
		t.Fatal("the segment does not contain the hold")
	}
	next.FinishLoading(now.Wall+time.Minute.Milliseconds(), true)
	if next.Has(id) {
		t.Error("the hold is known again")
	}
}

func TestASegmentDoesNotBringBackAForgottenHold(t *testing.T) {
	o := newOpener(t)
	id := o.hold("bot", time.Second).ID
	o.flush()
	o.pass(8 * time.Minute)
	if o.Has(id) {
		t.Fatal("the hold was not forgotten")
	}
	o.flush()
	o.stepClock(-8 * time.Minute) // Its age alone no longer excludes the hold.
	o.restart(t)
	if o.Has(id) {
		t.Error("the hold is known again")
	}
}
