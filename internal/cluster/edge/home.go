package edge

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
)

const (
	// maxSessions bounds the processes of edge nodes that a home remembers. It refuses further ones.
	maxSessions = 4096
	// sessionLife is the silence after which a home forgets an edge node. It then books a repeated report again.
	sessionLife = 10 * time.Minute
	// contactLife is the silence after which an edge node is not listed any more.
	contactLife = 3 * greetInterval
	// scanStep is the number of stored buckets that a home examines at a time.
	scanStep = 10_000
)

var (
	errOutdated        = errkind.New(errkind.Conflict, "a later report of this edge node has arrived already")
	errTooManySessions = errkind.New(errkind.Unavailable,
		"this node has served 4,096 processes of edge nodes in the last ten minutes, which is its limit; look for edge nodes that restart in a loop")
)

// session is what a full node knows of one process of an edge node.
type session struct {
	self    Self
	heard   int64 // mono ns
	number  uint64
	counts  Counts
	changes []bucket.Admitted // of that report, until it is confirmed or withdrawn
	early   uint64            // the last notice before that report
}

// Home is the part of a full node that serves edge nodes. It costs nothing while there are none.
type Home struct {
	config  configLog
	rows    atomic.Uint64
	replica *replica.Replica
	most    int

	mu       sync.Mutex
	sessions map[uint64]*session
	notices  *noticeLog // nil without sessions
	scanning bool       // some stored buckets were not examined yet
	scanFrom string
	review   review
	inTouch  int
	counts   Counts // of the edge nodes, while this node was their home
}

// NewHome returns a home that keeps up to maxNotices notices. Pass its method Attach in replica.Options.Features.
func NewHome(maxNotices int) *Home {
	return &Home{most: maxNotices, sessions: make(map[uint64]*session)}
}

// Attach makes the home serve from a replica.
func (h *Home) Attach(r *replica.Replica) {
	h.replica = r
	r.Peers.Add(replication.Hooks{Durable: h.config.add})
}

// Answer books a report once, and answers it. The caller adds what it knows of the cluster.
func (h *Home) Answer(now crdt.Instant, m *Report) (*Answer, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s, err := h.sessionLocked(now, m.Session)
	if err != nil {
		return nil, err
	}
	if err := h.bookLocked(now, s, m); err != nil {
		return nil, err
	}
	for i := 0; i < len(s.counts) && m.Follows && s.self != (Self{}); i++ {
		h.counts[i] += m.Counts[i] - min(s.counts[i], m.Counts[i])
	}
	s.self = m.Self
	s.counts = m.Counts
	s.heard = now.Mono
	a := &Answer{Edges: h.inTouch, WallMS: now.Wall}
	if m.Follows {
		anew := m.Cursor.Run != h.replica.Node.Run
		a.Cursor = m.Cursor
		if anew {
			a.Cursor = Cursor{Run: h.replica.Node.Run}
		}
		h.followPoliciesLocked()
		h.readChangesLocked(now)
		h.notices.fill(now, a, s.early)
		err = errors.Join(h.correctLocked(now, m, a), h.config.fill(a, h.replica.Node.Store, anew))
	}
	if h.scanning {
		a.Condition |= Loading
	}
	if h.notices.crowded {
		a.Condition |= Crowded
	}
	return a, err
}

func (h *Home) sessionLocked(now crdt.Instant, id uint64) (*session, error) {
	if s := h.sessions[id]; s != nil {
		return s, nil
	}
	if len(h.sessions) >= maxSessions { // to forget one would book its repeated report twice
		return nil, errTooManySessions
	}
	s := &session{heard: now.Mono}
	h.sessions[id] = s
	h.inTouch++
	if h.notices != nil {
		return s, nil
	}
	h.notices = &noticeLog{most: h.most, entries: make(map[string]*entry)}
	return s, h.beginScanLocked(now)
}

// bookLocked adds the changes of a new report to the rows of this node, and subtracts those of a report that it withdraws.
func (h *Home) bookLocked(now crdt.Instant, s *session, m *Report) error {
	if m.Number < s.number {
		return errOutdated
	}
	if m.Number == s.number {
		return nil
	}
	defer h.replica.Node.Group().End() // a call may count in several buckets
	if m.Confirmed < s.number {
		if err := h.book(now, s.changes, -1); err != nil {
			return err
		}
		s.changes = nil
	}
	if err := h.book(now, m.Changes, 1); err != nil {
		return err
	}
	s.number = m.Number
	s.changes = m.Changes
	s.early = h.notices.last
	h.rows.Add(uint64(len(m.Changes)))
	return nil
}

// book adds changes to the rows of this node with a sign: all of them or none.
func (h *Home) book(now crdt.Instant, changes []bucket.Admitted, sign int64) error {
	apply := func(c *bucket.Admitted, sign int64) error {
		return h.replica.Buckets.Apply(now, []ratelimit.Effect{{Bucket: c.Key, Tokens: sign * c.Amount}})
	}
	for i := range changes {
		if err := apply(&changes[i], sign); err != nil {
			for i--; i >= 0; i-- {
				_ = apply(&changes[i], -sign) // these buckets are in memory now, so only the first error can occur
			}
			return err
		}
	}
	return nil
}

// correctLocked adds a notice for this edge node alone where it counts significantly more than is used. Its own consumption accumulates
// there if refunds keep the true use near what the others assume.
func (h *Home) correctLocked(now crdt.Instant, m *Report, a *Answer) error {
	for i := range m.Changes {
		c := &m.Changes[i]
		if c.Used == 0 {
			continue
		}
		r, ok, err := h.replica.Buckets.Gauges.ReadGauge(now, c.Key)
		if err != nil {
			return err
		}
		if ok && c.Used-r.Used > threshold(&r) {
			e := h.notices.entries[c.Key]
			a.Notices = append(a.Notices, Notice{Gauge: r.Gauge, Contended: e != nil && e.contended != 0})
		}
	}
	return nil
}

func (h *Home) readChangesLocked(now crdt.Instant) {
	h.replica.Buckets.Gauges.ReadChanged(now, func(r *bucket.Reading) { h.notices.check(now, r) })
}

// beginScanLocked looks for notices in all buckets: at once in memory, and step by step in the store.
func (h *Home) beginScanLocked(now crdt.Instant) error {
	h.notices.crowded = false
	h.scanning = true
	h.scanFrom = ""
	h.review = review{policies: h.replica.Buckets.Policies().Gen}
	h.replica.Buckets.Gauges.ListChanges(true)
	h.readChangesLocked(now)
	return h.scanLocked(now)
}

func (h *Home) scanLocked(now crdt.Instant) error {
	next, err := h.checkStoredLocked(now, h.scanFrom)
	if err == nil {
		h.scanning, h.scanFrom = next != "", next
	}
	return err
}

// checkStoredLocked examines some stored buckets after a key. next is where to continue, "" at the end.
func (h *Home) checkStoredLocked(now crdt.Instant, from string) (next string, err error) {
	keys, next, err := h.replica.Buckets.Gauges.UsedKeys(now, from, scanStep)
	if err != nil {
		return "", err
	}
	for _, key := range keys {
		r, ok, err := h.replica.Buckets.Gauges.ReadGauge(now, key) // memory may have a later state
		if err != nil {
			return "", err
		}
		if ok {
			h.notices.check(now, &r)
		}
	}
	return next, nil
}

// review is a scan after a change of the policies: a use that needed no notice under the old limit may exhaust the new one. Unlike
// the first scan, it does not delay edge nodes that start.
type review struct {
	policies uint32 // the generation that the buckets in memory were examined with
	from     string
	passes   int // that have yet to end; a change during a pass needs a further one
}

// followPoliciesLocked begins a review if the policies have changed. The next readChangesLocked examines all buckets in memory.
func (h *Home) followPoliciesLocked() {
	generation := h.replica.Buckets.Policies().Gen
	if generation == h.review.policies {
		return
	}
	h.replica.Buckets.Gauges.ListChanges(true)
	h.review.policies, h.review.passes = generation, 1
	if h.review.from != "" {
		h.review.passes = 2
	}
}

func (h *Home) reviewLocked(now crdt.Instant) error {
	if h.review.passes == 0 {
		return nil
	}
	next, err := h.checkStoredLocked(now, h.review.from)
	if err != nil {
		return err
	}
	h.review.from = next
	if next == "" {
		h.review.passes--
	}
	return nil
}

// Tick does what is due by time alone. Call it about ten times a second.
func (h *Home) Tick(now crdt.Instant) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.notices == nil {
		return nil
	}
	h.inTouch = 0
	for id, s := range h.sessions {
		if silence := time.Duration(now.Mono - s.heard); silence > sessionLife {
			delete(h.sessions, id)
		} else if silence <= contactLife {
			h.inTouch++
		}
	}
	if len(h.sessions) == 0 {
		h.notices = nil
		h.replica.Buckets.Gauges.ListChanges(false)
		return nil
	}
	h.followPoliciesLocked()
	h.readChangesLocked(now)
	switch {
	case h.scanning:
		return h.scanLocked(now)
	case h.notices.crowded && len(h.notices.entries) < h.most/2:
		return h.beginScanLocked(now)
	}
	return errors.Join(h.reviewLocked(now), h.notices.recheck(now, h.replica.Buckets))
}

// Contact is an edge node that a full node has heard from recently.
type Contact struct {
	Self
	Silence time.Duration
}

// Contacts lists the edge nodes in the order of their names. Each edge node greets all full nodes.
func (h *Home) Contacts(now crdt.Instant) (list []Contact) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range h.sessions {
		if silence := time.Duration(now.Mono - s.heard); silence <= contactLife {
			list = append(list, Contact{s.self, max(silence, 0)})
		}
	}
	slices.SortFunc(list, func(a, b Contact) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Silence, b.Silence)) })
	return list
}

// Rows returns the number of changes that the home has booked.
func (h *Home) Rows() uint64 { return h.rows.Load() }

// Counts returns the sum of what edge nodes have decided while this node was their home.
func (h *Home) Counts() Counts {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.counts
}
