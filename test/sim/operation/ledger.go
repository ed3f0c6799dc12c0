package operation

import (
	"math"
	"strconv"

	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/sim/rig"
)

// Write number i adds 4^i to one counter, so the digits of that counter show how often a node has
// counted each write. The same flush stores a key and a bill, and may delete an earlier key.

const (
	tenant    = "default"
	maxWrites = 30
	never     = math.MaxInt64
)

// write is one confirmed write.
type write struct {
	billed  bool // its node had the right time
	deletes int  // the number of the write whose key it deletes, or -1
	givenUp bool // an operator has agreed to lose it
}

func (w *world) work(n *node) {
	i := len(w.writes)
	if !n.Runs() || i == maxWrites {
		return
	}
	now, name := n.Trusted(), strconv.Itoa(i)
	next := write{billed: w.hasRightTime(n), deletes: -1}
	if earlier := w.Rand.IntN(2*i + 1); n.had&(1<<earlier) != 0 {
		next.deletes = earlier
	}
	_, err := n.KV.Update(now, tenant, func(t *keyvalue.Txn) error {
		_, err := t.Increment("counter", 1<<(2*i))
		if next.deletes >= 0 && err == nil {
			_, err = t.Delete(strconv.Itoa(next.deletes), nil)
		}
		w.Must(err)
		return t.Set(name, []byte(name), "", 0)
	})
	w.Must(err)
	if next.billed {
		event := rating.Event{EventID: name, Agent: "bot", Model: name, OccurredAt: rating.UnixMS(now.Wall), Usage: rating.Usage{InputTokens: 1}}
		_, _, err = n.Billing.RecordUsage(now, tenant, &event)
		w.Must(err)
	}
	w.writes = append(w.writes, next)
	w.Logf("%v confirms write %d: %+v", n, i, next)
	n.had |= 1 << i
	w.flush(n)
}

// giveUp releases a node from the writes that its donor lacks.
func (w *world) giveUp(n, donor *node) {
	for i := range w.writes {
		if (n.had&^donor.had)&(1<<i) != 0 {
			w.writes[i].givenUp = true
		}
	}
	n.had &= donor.had
}

func (w *world) read(n *node, key string) (keyvalue.Entry, bool) {
	e, found, err := n.KV.Read(n.Trusted(), tenant, key, nil)
	w.Must(err)
	return e, found
}

func (w *world) checkWrites(n *node) {
	counter, _ := w.read(n, "counter")
	for i := range w.writes {
		switch times := counter.Number >> (2 * i) & 3; {
		case times > 1:
			w.Fail("double: %v counts write %d %d times", n, i, times)
		case times == 1:
			n.had |= 1 << i
		case n.had&(1<<i) != 0:
			w.Fail("loss: %v has lost write %d", n, i)
		}
	}
}

func (w *world) checkStatus() {
	for _, n := range w.running() {
		for _, peer := range w.running() {
			if lacks := peer.had &^ n.had; lacks != 0 && n.problem == "" {
				w.Fail("silence: %v is ok, but lacks the writes %b of %v", n, lacks, peer)
			}
		}
	}
}

func (w *world) hasRightTime(n *node) bool {
	wrong := n.Trusted().Wall - rig.Epoch - w.Now
	return max(wrong, -wrong) < 1000
}

func (w *world) checkClock(n *node) {
	if n.Offset == 0 && w.hasRightTime(n) {
		n.rightSince = min(n.rightSince, w.Now)
		n.isSteady = w.Now-n.rightSince > day.Milliseconds() && n.Runs()
		return
	}
	if n.isSteady && n.rightSince != never {
		w.Fail("clock: the steady clock of %v was overridden", n)
	}
	if w.hasRightTime(n) {
		w.Seen["corrected clock"]++
	}
	n.rightSince = never
}

func (w *world) checkEnd() {
	for _, n := range w.nodes {
		if !n.Runs() || n.problem != "" || !w.hasRightTime(n) {
			w.Fail("remedy: %v does not recover: %s", n, n.problem)
		}
		w.checkBills(n)
		w.checkKeys(n)
	}
}

func (w *world) checkBills(n *node) {
	lines, err := n.Billing.Usage(tenant, "bot", rating.DayOf(rig.Epoch), rating.DayOf(rig.Epoch+w.Now))
	w.Must(err)
	billed := make(map[string]uint64)
	for _, line := range lines {
		billed[line.Model] += uint64(line.Usage.InputTokens)
	}
	for i, wr := range w.writes {
		if got, want := billed[strconv.Itoa(i)], n.had>>i&1; wr.billed && got != want {
			w.Fail("loss: %v bills write %d %d times, want %d", n, i, got, want)
		}
	}
}

// checkKeys leaves out the writes that were given up: a rebuild saves their keys if it can.
func (w *world) checkKeys(n *node) {
	var deleted, open uint64
	for i, wr := range w.writes {
		target := uint64(0)
		if wr.deletes >= 0 {
			target = 1 << wr.deletes
		}
		if wr.givenUp {
			open |= target | 1<<i
		} else if n.had&(1<<i) != 0 {
			deleted |= target
		}
		reg, _, err := n.Registers.Get(keyvalue.Key(tenant, strconv.Itoa(wr.deletes)).Encode())
		w.Must(err)
		if wr.deletes < w.restoredAt && reg.Gen > 0 && !reg.Deleted && deleted&target != 0 {
			w.Seen["key that a backup has brought back"]++
			open |= target
		}
	}
	for i := range w.writes {
		_, found := w.read(n, strconv.Itoa(i))
		if want := (n.had&^deleted)&(1<<i) != 0; found != want && open&(1<<i) == 0 {
			w.Fail("loss: %v has the key of write %d: %v", n, i, found)
		}
	}
}
