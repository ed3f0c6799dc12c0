package billing

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/storage"
)

// StatementRange selects the lines of a statement: the dates in the zone of its breakdown, both included.
type StatementRange struct {
	From, To uint32
	rating.Breakdown
	// AllAgents reports that the statement is about a whole tenant, so that its lines are worth keeping in memory.
	AllAgents bool
	// Stints, if set, are those of the agent. The lines of a day on which it has moved are then divided at each move.
	Stints policy.Stints
	// MaxDetails replaces MaxDayDetails on a node with little memory, unless it is 0.
	MaxDetails int
	// Afresh omits the usage up to and including the UTC day on which the agent was last deleted. It may be
	// that of somebody else, who has had the same name.
	Afresh bool
}

// EachLine calls fn with the priced and divided lines of an agent, for all UTC days that overlap the range: the caller skips those
// with other dates. It has the details of one day in memory at a time. A line is valid until fn returns.
func (b *Ledger) EachLine(now crdt.Instant, tenant, agent string, in StatementRange, fn func(*rating.Rated) error) error {
	from, to := in.From, in.To
	if in.Zone != time.UTC { // the range may overlap the UTC days next to it
		if from > 0 && rating.DayIn(rating.DayStart(from)-1, in.Zone) >= from {
			from--
		}
		if rating.DayIn(rating.DayStart(to+1), in.Zone) <= to {
			to++
		}
	}
	reader := lineReaders.Get().(*lineReader)
	defer lineReaders.Put(reader)
	var err error
	month := rating.MonthStart(from) // tiers count the whole month
	reader.lines = reader.lines[:0]
	if in.AllAgents {
		err = b.readCached(reader, now, tenant, agent, month, to)
	} else {
		err = b.readLines(reader, tenant, agent, month, to)
	}
	if err != nil {
		return err
	}
	from = max(from, b.FirstDayOf(now, tenant, agent, in.Afresh))
	var details, moves dayDetails
	var detailed uint32 // the day of the details and the moves
	return b.Book(tenant).EachRated(reader.lines, func(line *rating.Rated) (err error) {
		if line.Day < from {
			return nil
		}
		moved := movesOn(in.Stints, line.Day)
		if in.IsPlain() && !moved {
			return fn(line)
		}
		if line.Day != detailed {
			details, moves, detailed = nil, nil, line.Day
			if !in.IsPlain() {
				details, err = b.detailsOf(now, tenant, agent, line.Day, &in)
			}
			if moved && err == nil {
				moves, err = b.partsOf(crdt.UsagePrefix(tenant, agent, line.Day), in.MaxDetails, claim.MoveOf)
			}
			if err != nil {
				return err
			}
		}
		id := claim.LineOf(line.Model, claim.PriceRef{Pattern: line.Pattern, From: line.From})
		parts := rating.WithMoves(details[id], moves[id])
		delete(details, id) // A day has each line once. Its details are garbage as soon as EachPart has sorted them.
		return in.EachPart(line, parts, fn)
	})
}

// FirstDayOf returns the earliest UTC day of an agent's lines. Older rows may be deleted on some nodes, and not yet on others.
func (b *Ledger) FirstDayOf(now crdt.Instant, tenant, agent string, afresh bool) uint32 {
	first, _ := b.Ages().FirstKept(now.Wall)
	if afresh && b.buckets.Epochs.Any() {
		if deleted := b.buckets.Epochs.Of(tenant, agent).Deleted; deleted != 0 {
			first = max(first, rating.DayOf(deleted.WallMS())+1)
		}
	}
	return first
}

// lineReaders lets the statement of a tenant read all agents into the same memory.
var lineReaders = sync.Pool{New: func() any { return new(lineReader) }}

// dayDetails are the detail rows of one agent and UTC day.
type dayDetails map[claim.LineID]map[rating.Detail]rating.Quantities

// rowKind is claim.DetailOf or claim.MoveOf.
type rowKind func(*crdt.UsageKey) (line claim.LineID, d rating.Detail, ok bool)

// detailReader adds up the rows of one kind.
type detailReader struct {
	kind      rowKind
	details   dayDetails
	entries   int
	reversals []detailReversal
}

// detailReversal is what a row subtracts from a detail.
type detailReversal struct {
	line    claim.LineID
	detail  rating.Detail
	amounts crdt.Line
}

func (r *detailReader) add(key string, total *crdt.Total) {
	k, err := crdt.ParseUsageKey(key)
	if err != nil {
		return
	}
	line, detail, isOfKind := r.kind(&k)
	added, subtracted, known := total.Quantities(k.Meter)
	if !isOfKind || !known {
		return
	}
	if r.details[line] == nil {
		r.details[line] = make(map[rating.Detail]rating.Quantities)
	}
	sum, found := r.details[line][detail]
	r.details[line][detail] = plus(sum, added)
	if !found {
		r.entries++
	}
	if subtracted != (crdt.Line{}) {
		r.reversals = append(r.reversals, detailReversal{line, detail, subtracted})
	}
}

// result returns the details after the last row.
func (r *detailReader) result() dayDetails {
	for _, v := range r.reversals {
		r.details[v.line][v.detail] = minus(r.details[v.line][v.detail], v.amounts)
	}
	return r.details
}

// MaxDayDetails bounds the details of one agent and day that a statement reads into memory.
const MaxDayDetails = 300_000

// detailsOf reads the detail rows of a day. It adds up those that differ only in labels which the statement does not show.
func (b *Ledger) detailsOf(now crdt.Instant, tenant, agent string, day uint32, by *StatementRange) (dayDetails, error) {
	// A node whose clock is ahead may have deleted the details of the first kept day already.
	if _, first := b.Ages().FirstKept(now.Wall); day <= claim.DetailShift || day <= first {
		return nil, nil
	}
	prefix := crdt.UsagePrefix(tenant, agent, day-claim.DetailShift)
	return b.partsOf(prefix, by.MaxDetails, func(k *crdt.UsageKey) (claim.LineID, rating.Detail, bool) {
		line, d, ok := claim.DetailOf(k)
		if !by.Sessions {
			d.Session = ""
		}
		if !by.Tags {
			d.Tag = ""
		}
		return line, d, ok
	})
}

// partsOf reads the rows of one kind with a prefix. It reads memory first: a row that leaves the memory afterwards is on the disk.
func (b *Ledger) partsOf(prefix string, most int, kind rowKind) (dayDetails, error) {
	most = cmp.Or(most, MaxDayDetails)
	r := detailReader{kind: kind, details: make(dayDetails)}
	unsaved := make(map[string]crdt.Total)
	b.buckets.Cells.Unsaved(crdt.KindUsage, prefix, func(key string, total crdt.Total) { unsaved[key] = total })
	err := b.node.Store.Cells(crdt.KindUsage, prefix, "", func(key string, c *storage.Cell) bool {
		if _, newer := unsaved[key]; !newer {
			r.add(key, &c.Total)
		}
		return r.entries <= most
	})
	if r.entries > most {
		return nil, fmt.Errorf("%w: an agent has more than %d sessions and tags on one day: do not group by session or tag",
			errkind.Unprocessable, most)
	}
	for key, total := range unsaved {
		r.add(key, &total)
	}
	return r.result(), err
}
