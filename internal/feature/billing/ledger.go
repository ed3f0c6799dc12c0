package billing

import (
	"strings"
	"sync/atomic"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/register"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/feature/claim"
)

// Ledger rates usage events and counts each once, in rows that add up to statements.
type Ledger struct {
	node    *commit.Node
	regs    *register.Store
	buckets *bucket.Table
	peers   *replication.State
	claims  *claim.Book

	prices   atomic.Pointer[map[string]*tenantPrices] // by tenant
	closing  atomic.Pointer[map[string]closingRecord] // by tenant
	ages     atomic.Pointer[Ages]
	unpriced atomic.Bool // own claims may lack a price; the walk of rerating finds out
	stats    struct{ events, unpriced, duplicates, conflicts, corrected atomic.Uint64 }
	lines    lineCache
	history  history

	// The state lock guards these.
	corrections correctionState
	rerating    rerating
	onCharge    func(currency string, nano uint64) // see WatchCharges
}

// New returns the ledger of a node, and adds its spaces, its counters and its hooks.
func New(node *commit.Node, regs *register.Store, buckets *bucket.Table, peers *replication.State, claims *claim.Book) *Ledger {
	b := &Ledger{node: node, regs: regs, buckets: buckets, peers: peers, claims: claims}
	b.unpriced.Store(true)
	b.prices.Store(&map[string]*tenantPrices{})
	b.closing.Store(&map[string]closingRecord{})
	b.ages.Store(new(Ages))

	events := claims.Space(crdt.SpaceClaim, b.longestLife, b.resolveEvent)
	events.SortedByTime = claim.SortedByTime
	resolveClaim := events.Changed
	events.Changed = func(tx commit.Tx, key crdt.RegisterKey, reg crdt.Register) {
		resolveClaim(tx, key, reg)
		b.eventChanged(tx, key, reg)
	}
	regs.Add(
		events,
		b.historySpace(),
		register.Space{ID: crdt.SpacePrice, Load: true, Changed: b.priceChanged},
		register.Space{ID: crdt.SpaceClosing, Load: true, Changed: b.closingChanged},
		register.Space{ID: crdt.SpaceCorrection, Load: true, Changed: b.correctionChanged, Round: b.reviewCorrections},
	)
	isObsolete := func(now crdt.Instant, key string) bool { return b.Ages().Obsolete(now, key) }
	buckets.Counters.Add(bucket.CounterOwner{Kind: crdt.KindUsage, Obsolete: isObsolete, Merged: b.lines.merged})
	peers.Add(replication.Hooks{AfterPage: b.resolveDueCorrections, Tick: b.reviewCorrections})
	return b
}

// eventChanged checks the own correction of an event when the claim or the charge of a peer arrives.
func (b *Ledger) eventChanged(tx commit.Tx, key crdt.RegisterKey, reg crdt.Register) {
	var charge bool
	key.Name, charge = strings.CutSuffix(key.Name, claim.ChargeMark)
	if id, node, ok := claim.ParseKey(key); ok && node != b.node.ID && (charge || reg.Visible(tx.Now.Wall)) {
		b.resolveOwnCorrection(tx, id)
	}
}

// Stats count the usage events since the start of the process.
type Stats struct {
	Events     uint64 // billed here
	Unpriced   uint64 // of those, without a price
	Duplicates uint64 // counted before
	Conflicts  uint64 // rejected, because the ID was used with other contents
	Corrected  uint64 // reversed, restored or rated again
}

// Stats returns the present figures.
func (b *Ledger) Stats() Stats {
	c := &b.stats
	return Stats{c.events.Load(), c.unpriced.Load(), c.duplicates.Load(), c.conflicts.Load(), c.corrected.Load()}
}
