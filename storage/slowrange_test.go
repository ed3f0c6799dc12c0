package storage

import (
	"errors"
	"fmt"
	"testing"

	"github.com/openclaw/clawd/crdt"
)

func TestAPolledQueueLosesItsDeletedKeys(t *testing.T) {
	s, err := OpenPebble(t.TempDir(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	const jobs, queue = 10_000, string(crdt.SpaceKV) + "job/"
	var b Batch
	for i := range jobs {
		b.PutRegister(fmt.Sprint(queue, i), crdt.Register{Version: 1, Writer: 1, Origin: 1, Seq: 1})
		b.DeleteRegister(fmt.Sprint(queue, i))
	}
	slow := &s.engine.(*bufferedEngine).engine.(*pebbleEngine).slow
	poll := func() (skipped int64) {
		before := slow.skipped
		err = errors.Join(err, s.Heads(queue, "", func(string, crdt.Register) bool { return false }))
		skipped = slow.skipped - before
		err = errors.Join(err, s.CompactSlowRange(t.Context()))
		return skipped
	}
	err = s.Commit(&b, true)
	if first, second := poll(), poll(); first < jobs || second < jobs {
		t.Fatalf("the first polls pass over %d and %d keys", first, second)
	}
	for range 2 * skippedPerCompaction / jobs {
		poll()
	}
	if skipped := poll(); skipped != 0 || err != nil {
		t.Errorf("the last poll passes over %d keys: %v", skipped, err)
	}
}
