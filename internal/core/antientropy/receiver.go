package antientropy

import (
	"maps"
	"time"

	"github.com/openclaw/clawd/crdt"
)

// FromSeq is the number after which a page's session begins, and AfterSeq the number after which
// the page itself begins, so they are equal in the first page. The last page is Complete, and its
// Upto and Stable are the new vector.
//
// A replica asks its peers only for the changes beyond its vector. So the invariant is that the
// vector of a run covers no change that the replica lacks. Two rules keep it.
//
// A session must not begin after the vector ends. Suppose that B has A's changes up to sequence
// number (seq) 10, the push with 11 and 12 is lost, and the push with 13 and 14 arrives. B rejects
// it with a GapError, and pulls. If B moved its vector to 14, it would never ask for 11 and 12.
//
// Only the last page of a session moves the vector. A sender has only the latest state of each
// row, under the seq of its latest change. Suppose that A changed a row at seq 11 and again at seq
// 19, and answers B's pull with two pages, of which the first ends at seq 15. The row is in the
// second page. If B moved its vector to 15 and that page were lost, B would acknowledge change 11
// without having it. For the same reason, B accepts the pages of a session only in their order.

// Vector is what a replica knows of one run: all changes up to Seq, and up to the time Stable by
// the run's clock (unix ms).
type Vector struct {
	Seq    uint64
	Stable int64
}

// maxSessions bounds the number of sessions with several pages that a receiver follows. A session
// that is dropped is sent again.
const maxSessions = 1024

// sessionKey identifies a session. Each sender has its own numbers.
type sessionKey struct {
	from    crdt.NodeID
	session uint64
	origin  crdt.Origin
}

func sessionOf(p *Page) sessionKey { return sessionKey{p.From, p.Session, p.Run.Origin} }

// Receiver has the vectors of a replica, and decides whether a page is accepted and how it moves
// them.
type Receiver struct {
	vectors map[crdt.Origin]Vector
	cursors map[sessionKey]uint64
	order   []sessionKey          // of cursors, oldest first
	direct  map[crdt.Origin]int64 // mono ns when the run's own node last sent a complete page
}

// NewReceiver starts with the given vectors. The caller must not use the map any more.
func NewReceiver(vectors map[crdt.Origin]Vector) *Receiver {
	if vectors == nil {
		vectors = make(map[crdt.Origin]Vector)
	}
	return &Receiver{vectors: vectors, cursors: make(map[sessionKey]uint64), direct: make(map[crdt.Origin]int64)}
}

// Vector returns the vector of a run.
func (r *Receiver) Vector(origin crdt.Origin) Vector { return r.vectors[origin] }

// Vectors returns a copy of all vectors.
func (r *Receiver) Vectors() map[crdt.Origin]Vector { return maps.Clone(r.vectors) }

// Version returns the version vector: the seqs of all vectors.
func (r *Receiver) Version() crdt.VersionVector {
	vv := make(crdt.VersionVector, len(r.vectors))
	for o, v := range r.vectors {
		if v.Seq > 0 {
			vv[o] = v.Seq
		}
	}
	return vv
}

// Set replaces the vector of a run. A process uses it to advance the vector of its own run.
func (r *Receiver) Set(origin crdt.Origin, v Vector) { r.vectors[origin] = v }

// Forget removes the vector of a collected run.
func (r *Receiver) Forget(origin crdt.Origin) {
	delete(r.vectors, origin)
	delete(r.direct, origin)
}

// NoteDirect remembers when a run's own node sent the last page of a session: this replica then
// had all changes of the run.
func (r *Receiver) NoteDirect(p *Page, mono int64) {
	if p.Complete && p.From == p.Run.Node {
		r.direct[p.Run.Origin] = mono
	}
}

// RelayAfter is how long the node of a run must have been silent before this replica accepts the
// run's changes from others. Idle nodes send a page every second.
const RelayAfter = 3 * time.Second

// NeedsNoRelay reports whether p is relayed although the run's own node keeps this replica up to
// date. Such a page has nothing new and may be forged.
func (r *Receiver) NeedsNoRelay(p *Page, mono int64) bool {
	last, heard := r.direct[p.Run.Origin]
	return p.From != p.Run.Node && heard && mono-last < RelayAfter.Nanoseconds()
}

// FellSilent reports whether the node of a run has stopped keeping this replica up to date.
func (r *Receiver) FellSilent(origin crdt.Origin, mono int64) bool {
	last, heard := r.direct[origin]
	return heard && mono-last >= RelayAfter.Nanoseconds()
}

// Admit returns an error if the rows of p must not be joined now. A page of a session that this
// replica does not follow any more is a gap, so that the sender starts the session again.
func (r *Receiver) Admit(p *Page) error {
	have := r.vectors[p.Run.Origin].Seq
	follows := p.AfterSeq == p.FromSeq
	if !follows {
		at, known := r.cursors[sessionOf(p)]
		follows = known && at == p.AfterSeq
	}
	if p.FromSeq > have || !follows {
		return &GapError{Origin: p.Run.Origin, Have: have, From: p.AfterSeq}
	}
	return nil
}

// Done records that the rows of an admitted page were joined. If the page ends its session, Done
// advances the vector. It reports whether the vector has a higher seq or a later stable time now.
func (r *Receiver) Done(p *Page) (news bool) {
	k := sessionOf(p)
	if !p.Complete {
		r.track(k, p.LastSeq())
		return false
	}
	r.untrack(k)
	v := r.vectors[p.Run.Origin]
	if p.Upto > v.Seq {
		v.Seq, news = p.Upto, true
	}
	if p.Stable > v.Stable {
		v.Stable, news = p.Stable, true
	}
	r.vectors[p.Run.Origin] = v
	return news
}

func (r *Receiver) track(k sessionKey, at uint64) {
	if _, known := r.cursors[k]; !known {
		if len(r.order) >= maxSessions {
			delete(r.cursors, r.order[0])
			r.order = r.order[1:]
		}
		r.order = append(r.order, k)
	}
	r.cursors[k] = at
}

func (r *Receiver) untrack(k sessionKey) {
	if _, known := r.cursors[k]; !known {
		return
	}
	delete(r.cursors, k)
	for i, o := range r.order {
		if o == k {
			r.order = append(r.order[:i], r.order[i+1:]...)
			return
		}
	}
}
