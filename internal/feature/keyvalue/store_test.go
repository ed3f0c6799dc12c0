package keyvalue_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/platform/errkind"
	. "github.com/openclaw/clawd/test/replicatest"
)

func TestKVLastWriterWinsEverywhere(t *testing.T) {
	w := NewWorld(t, 3, PerHour(1000))
	a, b, c := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	a.Put("k", "from a")
	w.Pass(time.Millisecond)
	b.Put("k", "from b")
	w.Settle()
	w.ExpectKV("k", "from b")
	w.Now.Wall -= time.Hour.Milliseconds() // clocks went back: the next write must win all the same
	c.Put("k", "from c")
	w.Settle()
	w.ExpectKV("k", "from c")
	if _, err := a.KV.Delete(w.Now, "default", "k", nil); err != nil {
		t.Fatal(err)
	}
	w.Settle()
	w.ExpectKV("k", "")
	w.SameEverywhere()
}

func TestKVExpires(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a := w.Nodes[0]
	if _, _, _, err := a.KV.Put(w.Now, "default", "k", keyvalue.Write{Value: []byte("v"), TTL: time.Minute}); err != nil {
		t.Fatal(err)
	}
	w.Settle()
	w.ExpectKV("k", "v")
	w.Pass(time.Minute)
	w.ExpectKV("k", "")
}

func TestKVCountersAddUp(t *testing.T) {
	w := NewWorld(t, 3, PerHour(1000))
	a, b, c := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	if got := a.Incr("n", 5); got != 5 {
		t.Errorf("increment answered %d, want 5", got)
	}
	b.Incr("n", -7)
	c.Incr("n", 1)
	w.Settle()
	w.ExpectKV("n", "#-1")
	if _, _, _, err := a.KV.Put(w.Now, "default", "n", keyvalue.Write{Value: []byte("v")}); !errors.Is(err, keyvalue.ErrType) {
		t.Errorf("put over a counter: %v", err)
	}
	if _, err := a.KV.Delete(w.Now, "default", "n", nil); err != nil {
		t.Fatal(err)
	}
	b.Incr("n", 100) // at a node that has not heard of the deletion: void
	w.Settle()
	w.ExpectKV("n", "")
	c.Incr("n", 3)
	w.Settle()
	w.ExpectKV("n", "#3")
	w.SameEverywhere()
	if _, _, err := a.KV.Increment(w.Now, "default", "n", 1<<63-1); !errors.Is(err, bucket.ErrOverflow) {
		t.Errorf("overflow: %v", err)
	}
}

func TestKVConditionReceivesThePresentEntry(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	h.Put("k", "1")
	refuse := func(have keyvalue.Entry, found bool) error {
		if found && string(have.Value) == "1" {
			return errkind.Precondition
		}
		return nil
	}
	if _, _, _, err := h.KV.Put(w.Now, "default", "k", keyvalue.Write{Value: []byte("2"), Cond: refuse}); !errors.Is(err,
		errkind.Precondition) {
		t.Errorf("condition: %v", err)
	}
	if got := h.Read("k"); got != "1" {
		t.Errorf("a refused write changed the value to %q", got)
	}
}

func TestKVListsInOrderWithPaging(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	var want []string
	for i := range 40 {
		key := fmt.Sprintf("p/%02d", i)
		if i%3 == 0 {
			h.Incr(key, 1)
		} else {
			h.Put(key, "v")
		}
		want = append(want, key)
		if i == 20 {
			h.Flush()
		}
	}
	h.Put("q", "other")
	var got []string
	after := ""
	for more := true; more; {
		var list []keyvalue.Entry
		var err error
		if list, more, err = h.KV.List(w.Now, "default", keyvalue.Page{Prefix: "p/", After: after, Limit: 7}); err != nil {
			t.Fatal(err)
		}
		for _, e := range list {
			got = append(got, e.Key)
		}
		after = got[len(got)-1]
	}
	if !slices.Equal(got, want) {
		t.Errorf("listed %v", got)
	}
}

func TestWatchFollowsAndResumesOnAnyNode(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	a.Put("w/old", "seen before")
	w.Settle()
	s := a.Watch("w/", "")
	a.Put("w/1", "x")
	a.Incr("w/n", 2)
	a.Put("other", "no")
	a.FlushTo(b)
	s.Drain(w)
	if want := map[string]string{"w/1": "x", "w/n": "#2"}; !maps.Equal(s.State, want) {
		t.Errorf("stream brought %v, want %v", s.State, want)
	}
	Token := s.Token(w.Now)
	b.Put("w/2", "y")
	b.Incr("w/n", 1)
	if _, err := b.KV.Delete(w.Now, "default", "w/1", nil); err != nil {
		t.Fatal(err)
	}
	w.Settle()
	b.Crash()
	resumed := b.Watch("w/", Token) // another node, after a restart
	resumed.State = s.State
	resumed.Drain(w)
	if want := map[string]string{"w/2": "y", "w/n": "#3"}; !maps.Equal(resumed.State, want) {
		t.Errorf("after the resumption %v, want %v", resumed.State, want)
	}
	if _, err := a.KV.Watch(w.Now, "default", "", "nonsense"); !errors.Is(err, keyvalue.ErrToken) {
		t.Errorf("bad token: %v", err)
	}
}

func TestWatchThatFellBehindCatchesUp(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	s := h.Watch("", "")
	want := make(map[string]string)
	for i := range 3 * keyvalue.MaxFed / 100 {
		for j := range 100 {
			key := fmt.Sprint("k", (i*100+j)%2000)
			want[key] = fmt.Sprint(i)
			h.Put(key, want[key])
		}
		h.Flush()
	}
	s.Drain(w)
	if !maps.Equal(s.State, want) {
		t.Errorf("%d keys, want %d", len(s.State), len(want))
	}
}
