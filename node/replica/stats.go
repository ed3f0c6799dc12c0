package replica

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/node/antientropy"
)

// counters are the internal counters of a replica.
type counters struct {
	resident                     atomic.Int64
	recovered                    atomic.Uint64 // µtok charged for reserve marks at the start
	pages, merged, registers     atomic.Uint64
	births, collected, evicted   atomic.Uint64
	releases, echoes, unreadable atomic.Uint64
	implausible                  atomic.Uint64
	repaired                     atomic.Uint64
	gaps, foreign, malformed     atomic.Uint64
	refused                      atomic.Uint64

	usageEvents, usageDuplicates, usageConflicts, usageCorrected atomic.Uint64
	usageUnpriced                                                atomic.Uint64
	onceKept, onceReplayed, onceCorrected                        atomic.Uint64
}

// Stats are the figures for metrics and the coverage of the simulator.
type Stats struct {
	Resident  int64 // cells in memory
	Dirty     int   // cells waiting for a flush
	Consumed  uint64
	Refunded  uint64
	Recovered uint64
	Pages     uint64 // merged
	Rows      uint64 // merged with new content
	Registers uint64 // written or merged with new content
	Births    uint64 // own rows that began a new generation
	Collected uint64 // rows deleted
	Evicted   uint64 // cells removed from memory
	Releases  uint64 // shares of failed peers released
	Repaired  uint64 // by consistency checks; more than 0 means a bug or a disk fault
	Echoes    uint64 // pages with rows of this run that it never wrote: forgery
	Odd       uint64 // merged rows that grew by more than their bucket can have admitted
	Unread    uint64 // registers this version cannot read
	Gaps      uint64
	Foreign   uint64 // pages of another cluster
	Malformed uint64
	Refused   uint64 // other refused pages
	Staleness time.Duration

	UsageEvents     uint64 // billed here
	UsageUnpriced   uint64 // of those, without a price
	UsageDuplicates uint64 // counted before
	UsageConflicts  uint64 // rejected: the ID was used with other contents
	OnceKept        uint64 // calls with an idempotency key that took effect here
	OnceReplayed    uint64 // repeated calls that received the first answer
	OnceCorrected   uint64 // calls reversed or restored, since another node had executed the key, too
	UsageCorrected  uint64 // events reversed or restored, since another node had counted them, too

	Holds          int    // open
	HoldsEnded     int    // remembered for a while
	HoldsOpened    uint64 // here
	HoldsSettled   uint64 // here
	HoldsCancelled uint64 // here
	HoldOverrun    uint64 // µtok that settlements here charged beyond the held amount
	HoldConflicts  uint64 // two nodes had settled one hold differently
	HoldsCorrected uint64 // corrected rows: another node had settled the hold, too, or was removed
}

// Stats returns the present figures.
func (r *Replica) Stats(now Instant) Stats {
	c := &r.counters
	s := Stats{
		Resident: c.resident.Load(), Recovered: c.recovered.Load(),
		Pages: c.pages.Load(), Rows: c.merged.Load(), Registers: c.registers.Load(), Births: c.births.Load(),
		Collected: c.collected.Load(), Evicted: c.evicted.Load(), Releases: c.releases.Load(), Repaired: c.repaired.Load(),
		Echoes: c.echoes.Load(), Odd: c.implausible.Load(), Unread: c.unreadable.Load(), Gaps: c.gaps.Load(), Foreign: c.foreign.Load(),
		Malformed: c.malformed.Load(), Refused: c.refused.Load(),
		Staleness:   time.Duration(r.view.Load().Staleness(now.Mono)),
		UsageEvents: c.usageEvents.Load(), UsageDuplicates: c.usageDuplicates.Load(), UsageUnpriced: c.usageUnpriced.Load(),
		UsageConflicts: c.usageConflicts.Load(), UsageCorrected: c.usageCorrected.Load(),
		OnceKept: c.onceKept.Load(), OnceReplayed: c.onceReplayed.Load(), OnceCorrected: c.onceCorrected.Load(),
	}
	r.merge.Lock()
	holds := r.holds.Stats()
	r.merge.Unlock()
	s.Holds, s.HoldsEnded = holds.Open, holds.Ended
	s.HoldsOpened, s.HoldsSettled, s.HoldsCancelled = holds.Opened, holds.Settled, holds.Cancelled
	s.HoldOverrun, s.HoldConflicts, s.HoldsCorrected = holds.Overrun, holds.Conflicts, holds.Corrected
	for i := range r.shards {
		sh := &r.shards[i]
		sh.mu.Lock()
		s.Dirty += len(sh.dirty) + len(sh.deferred)
		s.Consumed += sh.consumed
		s.Refunded += sh.refunded
		sh.mu.Unlock()
	}
	return s
}

// reject counts a rejected message by its reason.
func (r *Replica) reject(err error) error {
	var gap *antientropy.GapError
	switch {
	case errors.As(err, &gap):
		r.counters.gaps.Add(1)
	case errors.Is(err, antientropy.ErrForeignCluster):
		r.counters.foreign.Add(1)
	case errors.Is(err, antientropy.ErrMalformed):
		r.counters.malformed.Add(1)
	default:
		r.counters.refused.Add(1)
	}
	return err
}
