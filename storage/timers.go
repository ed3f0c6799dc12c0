package storage

import (
	"encoding/binary"
	"fmt"

	"github.com/openclaw/clawd/crdt"
)

// Timer is an entry of the index by time: the owner of a register wants to look at it again.
// Timers are local, so no transfer contains them.
type Timer struct {
	Queue byte
	At    int64  // unix ms
	Key   string // of the register
}

// PutTimer adds a timer.
func (b *Batch) PutTimer(t Timer) {
	b.set(timerPrefixLen + len(t.Key))
	b.repr = appendTimerKey(b.repr, t)
	b.setValue(nil)
}

// DeleteTimer deletes a timer.
func (b *Batch) DeleteTimer(t Timer) {
	b.delete(timerPrefixLen + len(t.Key))
	b.repr = appendTimerKey(b.repr, t)
}

// Timers visits the timers of one queue in order, from a timer on, that are due before a time.
func (q Queries) Timers(from Timer, before int64, fn func(Timer) (more bool)) error {
	if before <= max(from.At, 0) {
		return nil
	}
	var failed error
	upper := appendTimerKey(nil, Timer{Queue: from.Queue, At: before})
	err := q.reader.Scan(appendTimerKey(nil, from), upper, func(k, _ []byte) bool {
		t, ok := parseTimerKey(k)
		if !ok {
			failed = fmt.Errorf("storage: key %q is no timer: %w", k, ErrCorrupt)
		}
		return ok && fn(t)
	})
	return firstError(failed, err)
}

// MarkTimed states that each value with an expiry has a timer while a run is the current one.
// An earlier release keeps no timers; its start changes the current run, and so ends the mark.
func (b *Batch) MarkTimed(run crdt.Origin) {
	b.putMeta(timedKey, binary.BigEndian.AppendUint64(nil, uint64(run)))
}

// IsTimed reports whether MarkTimed has named a run last.
func (q Queries) IsTimed(run crdt.Origin) (bool, error) {
	mark, _, err := q.reader.Get([]byte(timedKey), nil)
	return len(mark) == 8 && binary.BigEndian.Uint64(mark) == uint64(run), err
}
