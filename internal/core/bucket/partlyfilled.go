package bucket

import (
	"fmt"
	"sync"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/storage"
)

// Handover.Shortfalls needs all strict buckets that are not full, including those that are only on
// disk. It runs under the state lock, so it must not scan the store. Loading those buckets first
// would exceed the bound on memory. So the node scans the store beforehand, and notes their levels.
//
// The invariant is that each such bucket is in memory, or has a note of its last state. Suppose
// that the scan passes a full bucket, and a call then empties it. If eviction removed the cell
// without a note, the other nodes would take the bucket for full. So eviction notes each such
// bucket from before the scan until the list is made.

var errTooManyBuckets = fmt.Errorf("more than %d strict buckets are not full", maxBalances)

// partlyFilled has those notes. Its lock comes after the lock of a shard.
type partlyFilled struct {
	mu         sync.Mutex
	byKey      map[string]rights.Saved // nil while no list is being prepared
	isOverfull bool
	scannedFor uint32 // generation of the policies; 0 before the first complete scan
}

// begin starts taking notes, and reports whether the store must be scanned.
func (p *partlyFilled) begin(generation uint32) (needsScan bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byKey == nil {
		p.byKey = make(map[string]rights.Saved)
	}
	return p.scannedFor != generation
}

func (p *partlyFilled) endScan(generation uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.scannedFor = generation
}

func (p *partlyFilled) takesNotes() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.byKey != nil && !p.isOverfull
}

func (p *partlyFilled) has(key string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, found := p.byKey[key]
	return found
}

// note adds a bucket. The scan may read a record that an eviction has outdated, so only an eviction
// replaces a note.
func (p *partlyFilled) note(key string, saved rights.Saved, replaces bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, found := p.byKey[key]
	switch {
	case p.byKey == nil, found && !replaces:
	case !found && len(p.byKey) == maxBalances:
		p.isOverfull = true
	default:
		p.byKey[key] = saved
	}
}

// end stops taking notes, and returns them.
func (p *partlyFilled) end() (map[string]rights.Saved, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	byKey, isOverfull := p.byKey, p.isOverfull
	p.byKey, p.isOverfull, p.scannedFor = nil, false, 0
	if isOverfull {
		return nil, errTooManyBuckets
	}
	return byKey, nil
}

// FindPartlyFilled prepares Shortfalls. Calls must not be concurrent. Until Shortfalls or
// ForgetPartlyFilled, a further call reads the store again only if the policies have changed,
// because that can make further stored buckets strict.
func (ho *Handover) FindPartlyFilled(now crdt.Instant) error {
	set := ho.binder.policies.Load()
	if !set.Strict || !ho.partlyFilled.begin(set.Gen) {
		return nil
	}
	err := ho.node.Store.Cells(crdt.KindBucket, "", "", func(key string, rec *storage.Cell) bool {
		// A checkpoint is Present if it has a level or rights.
		if !rec.Check.Present || !refillsStrictly(set.Of(key)) {
			return true
		}
		var c cell
		c.begin(crdt.KindBucket, key, now)
		ho.binder.readRecord(&c, rec, now)
		ho.binder.applyReset(&c, now)
		ho.noteIfPartlyFilled(&c, now, false)
		return ho.partlyFilled.takesNotes()
	})
	if err == nil {
		ho.partlyFilled.endScan(set.Gen)
	}
	return err
}

// ForgetPartlyFilled ends what FindPartlyFilled has begun, if no list is needed after all.
func (ho *Handover) ForgetPartlyFilled() {
	_, _ = ho.partlyFilled.end()
}

// noteEvictionLocked is called for each cell that is about to leave the memory.
func (ho *Handover) noteEvictionLocked(c *cell, now crdt.Instant) {
	if c.kind == crdt.KindBucket && ho.partlyFilled.takesNotes() {
		ho.binder.bindLocked(c, now)
		ho.noteIfPartlyFilled(c, now, true)
	}
}

func (ho *Handover) noteIfPartlyFilled(c *cell, now crdt.Instant, replaces bool) {
	if !c.hasRefillingRights() {
		return
	}
	s := ho.binder.strictOf(c, now)
	if !s.Full(now.Mono) || ho.partlyFilled.has(c.borrowKey()) {
		ho.partlyFilled.note(c.key(), s.Save(now.Mono), replaces)
	}
}
