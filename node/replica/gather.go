package replica

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/rights"
	"github.com/openclaw/clawd/ratelimit"
)

// Gather collects rights of other nodes for a request that needs more than this node has. The caller
// of the request waits for it as it waits for the disk, and then repeats the call.
type Gather struct {
	// Pool is set if the tokens are those of a pool and not of a strict limit.
	Pool *PoolGather

	// Bucket is the key of the limit's bucket. The request lacks Need, of which Room fits into the
	// bucket of this node.
	Bucket     string
	Need, Room int64
	// Budget: the limit does not refill, so there is no bucket to fill.
	Budget bool

	purpose gatherPurpose
	roster  uint64      // of a limit of concurrency
	owner   *strictCell // has reserved the room
	number  uint64
	started bool
	done    bool
	extra   int64 // tokens for this request that have no room
	tries   int
	waits   int
	ended   chan struct{}
}

// gatherPurpose reports how much a question asks for.
type gatherPurpose uint8

const (
	forRequests gatherPurpose = iota // all that is needed or nothing, and more for the next requests
	forDebt                          // as much of it as there is
	forSurvey                        // nothing
)

func (s *strictCell) newGather(c *cell, purpose gatherPurpose, need int64) *Gather {
	return &Gather{Bucket: c.key(), Need: need, Budget: s.kind != refilling, purpose: purpose, roster: s.roster, owner: s}
}

// nextFlush stands for the question of a request that has its rights, but not yet on disk.
var nextFlush = new(Gather)

// credit returns the tokens that have arrived for this request alone.
func (g *Gather) credit() int64 {
	if g == nil || g.started && !g.done {
		return 0
	}
	return g.extra
}

func (g *Gather) spend(n int64) int64 {
	n = min(n, g.credit())
	if n > 0 {
		g.extra -= n
	}
	return n
}

// gathers has the questions to other nodes.
type gathers struct {
	enabled atomic.Bool
	mu      sync.Mutex
	last    uint64
	waiting []*Gather
	open    map[uint64]*Gather
	wanted  chan struct{}
}

func (g *gathers) init() {
	g.open, g.wanted = make(map[uint64]*Gather), make(chan struct{}, 1)
}

// A wait for a gather is a number in the upper bits of a wait for a flush, whose generation stays in
// the lower ones.
const (
	gatherShift = 40
	gatherBit   = 1 << 63
	gatherMask  = 1<<(63-gatherShift) - 1
)

// joinWaits returns a wait for both.
func joinWaits(a, b uint64) uint64 {
	const flush = 1<<gatherShift - 1
	return max(a&^flush, b&^flush) | max(a&flush, b&flush)
}

// SplitWait returns the flush generation of a wait, and a channel that is closed when the other nodes
// have answered, or nil.
func (lim *limiter) SplitWait(wait uint64) (gen uint64, answered <-chan struct{}) {
	if wait&gatherBit == 0 {
		return wait, nil
	}
	lim.strict.gathers.mu.Lock()
	defer lim.strict.gathers.mu.Unlock()
	if g := lim.strict.gathers.open[wait>>gatherShift&gatherMask]; g != nil {
		answered = g.ended
	}
	return wait & (1<<gatherShift - 1), answered
}

// pendingRights is the value of Request.Pending.
type pendingRights []*Gather

// gatherOf returns the last question of a request about a bucket, or nil.
func gatherOf(q *Request, c *cell) *Gather {
	list, _ := q.Pending.(pendingRights)
	for _, g := range list {
		if g.Bucket == c.key() {
			return g
		}
	}
	return nil
}

// maxOpenGathers bounds the requests that wait for other nodes. More are denied at once.
const maxOpenGathers = 2048

func (g *gathers) available() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.enabled.Load() && len(g.open) < maxOpenGathers
}

// maxTries is how often a request asks the other nodes for the same rights. Other requests of this
// node may take them first.
const maxTries = 4

// prepareGather returns a question for what a request lacks, or nil if it must be denied. before is its last one.
func (lim *limiter) prepareGather(c *cell, before *Gather, now Instant, q *Request, missing int64) *Gather {
	if before != nil && before.started && !before.done { // the caller has waited for that of another limit
		if before.waits++; before.waits > ratelimit.MaxChainLimits {
			return nil // nobody sends it
		}
		return before
	}
	s := c.strict()
	if before != nil && before.tries >= maxTries {
		before.tries = 0 // a call that waits for tokens repeats the request later
		return nil
	}
	if !lim.mayGather(s, now) {
		return nil
	}
	g := s.newGather(c, forRequests, missing)
	list, _ := q.Pending.(pendingRights)
	if before == nil {
		q.Pending = append(list, g)
		return g
	}
	g.tries, g.extra = before.tries, before.credit()
	list[slices.Index(list, before)] = g
	return g
}

// aheadPause is the shortest time between two questions in the background about one limit.
const aheadPause = 100 * time.Millisecond

// askAhead asks the other nodes in the background when this node runs low, so that the next requests need
// not wait.
func (lim *limiter) askAhead(c *cell, s *strictCell, now Instant) {
	if now.Mono < s.ahead || s.gather != nil || !lim.mayGather(s, now) {
		return
	}
	s.ahead = now.Mono + aheadPause.Nanoseconds()
	g := s.newGather(c, forRequests, s.unit)
	if s.kind == refilling {
		if g.Room = s.bucket.Reserve(now.Mono, s.bucket.Capacity()/2); g.Room < g.Need {
			g.Need = g.Room
		}
	}
	s.gather = g
	lim.strict.gathers.start(g)
}

// collectDebt asks the other nodes to pay what this node has charged beyond its rights. Otherwise they would admit
// requests with rights that are spent.
func (t *cellTable) collectDebt(c *cell, now Instant) {
	if s := c.strict(); s != nil && c.policy.Strict && s.kind != concurrent {
		if debt := -t.strictOf(c, now).left(now.Mono); debt > 0 {
			t.askForDebt(c, s, now, debt)
		}
	}
}

func (t *cellTable) askForDebt(c *cell, s *strictCell, now Instant, debt int64) {
	if s.gather == nil && t.mayGather(s, now) {
		s.gather = s.newGather(c, forDebt, debt)
		t.strict.gathers.start(s.gather)
	}
}

// mayGather reports whether it is useful to ask the other nodes.
func (t *cellTable) mayGather(s *strictCell, now Instant) bool {
	return now.Mono >= s.quiet && len(t.view.Load().Peers) > 0 && s.part != rights.Closed && t.strict.gathers.available()
}

// gatherAll starts the questions for all debits that were denied, if all of them lack rights only. The
// call is then repeated.
func (lim *limiter) gatherAll(debits []debit, now Instant, out *Outcome) bool {
	for i := range debits {
		if d := &debits[i]; d.verdict == denied && d.gather == nil {
			lim.noteDenial(debits)
			return false
		}
	}
	for i := range debits {
		if d := &debits[i]; d.verdict == denied {
			out.Again, out.Wait = true, joinWaits(out.Wait, lim.awaitRights(d.rights, d.gather, now))
		}
	}
	var marks Outcome // are raised in the meantime
	for i := range debits {
		if d := &debits[i]; d.amount > 0 && d.c != nil && d.c.limit().Durability == reserve {
			lim.coverLocked(d.sh, d.c, d.amount, &marks)
		}
	}
	out.Wait = joinWaits(out.Wait, marks.Wait)
	return out.Again
}

// awaitRights starts a prepared question, and returns what the request waits for.
func (lim *limiter) awaitRights(s *strictCell, g *Gather, now Instant) (wait uint64) {
	switch {
	case g == nextFlush:
		lim.requestFlush()
		return lim.nextFlush.Load()
	case g.started:
		return g.wait()
	case s.kind == refilling:
		g.Room = s.bucket.Reserve(now.Mono, max(g.Need, s.bucket.Capacity()/2))
	}
	s.gather = g
	g.tries++
	return lim.strict.gathers.start(g)
}

// noteDenial counts the limits that deny for lack of rights. What remains of them for this request is less than it needs.
func (lim *limiter) noteDenial(debits []debit) {
	for i := range debits {
		d := &debits[i]
		if d.rights == nil {
			continue
		}
		d.left = min(d.left, d.amount-1)
		if d.rights.closed() {
			lim.strict.deniedNoRights.Add(1)
		} else if d.rights.unanswered() {
			lim.strict.deniedElsewhere.Add(1)
		}
	}
}

// unanswered reports whether a node with a part did not answer the last question.
func (s *strictCell) unanswered() bool {
	return slices.ContainsFunc(s.elsewhere, func(h ratelimit.Holder) bool { return h.Left == unknownLeft })
}

func (g *gathers) start(x *Gather) (wait uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.last = (g.last + 1) & gatherMask
	x.number, x.started, x.ended = g.last, true, make(chan struct{})
	g.open[x.number] = x
	g.waiting = append(g.waiting, x)
	select {
	case g.wanted <- struct{}{}:
	default:
	}
	return x.wait()
}

func (g *Gather) wait() uint64 { return gatherBit | g.number<<gatherShift }

// GathersWanted signals that Gathers has something to return.
func (lim *limiter) GathersWanted() <-chan struct{} { return lim.strict.gathers.wanted }

// Gathers returns the questions to send. The caller ends each with EndGather.
func (lim *limiter) Gathers() []*Gather {
	lim.strict.gathers.mu.Lock()
	defer lim.strict.gathers.mu.Unlock()
	list := lim.strict.gathers.waiting
	lim.strict.gathers.waiting = nil
	return list
}

// EnableGathers makes requests that lack rights wait for other nodes. Without it they are denied.
func (lim *limiter) EnableGathers() { lim.strict.gathers.enabled.Store(true) }

// GatherResult is what another node has answered.
type GatherResult struct {
	Node   crdt.NodeID
	Silent bool // it did not answer
	rights.Answer
}

// Collect asks other nodes until they have given enough, or have nothing left. ask sends a question to
// each node in the list, at the same time, and stores the answers in it.
func (g *Gather) Collect(nodes []crdt.NodeID, ask func([]GatherQuestion)) []GatherResult {
	results := make([]GatherResult, len(nodes))
	for i, node := range nodes {
		results[i] = GatherResult{Node: node, Answer: rights.Answer{Left: unknownLeft}}
	}
	missing := g.Need
	if g.purpose == forSurvey || !g.Budget && g.Need > g.Room { // what has no room would be lost if the others have too little
		g.round(results, ask, func(*GatherResult) (need, wish int64) { return 0, 0 })
	}
	for round := 0; round < 2 && missing > 0; round++ {
		others, unknown := leftOf(results)
		if others < missing && unknown == 0 && g.purpose != forDebt {
			break
		}
		missing -= g.round(results, ask, func(a *GatherResult) (need, wish int64) {
			if a.Left != unknownLeft {
				return min(a.Left, mulDiv(missing-1, a.Left, others)+1), 0
			}
			return (missing-1)/int64(unknown) + 1, g.wish(unknown)
		})
	}
	return results
}

// unknownLeft is the value of Answer.Left before a node has answered.
const unknownLeft = -1

// leftOf adds up what the nodes have left, and counts those that were not asked yet.
func leftOf(results []GatherResult) (left int64, unknown int) {
	for i := range results {
		switch a := &results[i]; {
		case a.Silent:
		case a.Left == unknownLeft:
			unknown++
		default:
			left += a.Left
		}
	}
	return left, unknown
}

// wish is what each of n nodes may give in addition, so that the next requests need not ask.
func (g *Gather) wish(n int) int64 {
	if g.Budget && g.purpose == forRequests {
		return math.MaxInt64
	}
	return max(g.Room-g.Need, 0) / int64(n)
}

// GatherQuestion is a question to one node. Answered reports that Answer is set.
type GatherQuestion struct {
	Node     crdt.NodeID
	Ask      rights.Ask
	Answer   rights.Answer
	Answered bool
}

// round asks the nodes once, and returns what they gave.
func (g *Gather) round(results []GatherResult, ask func([]GatherQuestion), amount func(*GatherResult) (need, wish int64)) (given int64) {
	var list []GatherQuestion
	for i := range results {
		if a := &results[i]; !a.Silent && a.Left != 0 {
			q := GatherQuestion{Node: a.Node, Ask: rights.Ask{Bucket: []byte(g.Bucket), Roster: g.roster}}
			q.Ask.Need, q.Ask.Wish = amount(a)
			list = append(list, q)
		}
	}
	ask(list)
	for i := range list {
		q := &list[i]
		a := &results[slices.IndexFunc(results, func(a GatherResult) bool { return a.Node == q.Node })]
		if a.Silent = !q.Answered; a.Silent {
			a.Left = 0
			continue
		}
		given += q.Answer.Given
		q.Answer.Given += a.Given
		a.Answer = q.Answer
	}
	return given
}

// EndGather adds the rights that have arrived, and wakes the caller of the request.
func (lim *limiter) EndGather(now Instant, g *Gather, results []GatherResult) {
	defer lim.strict.gathers.end(g)
	name := appendCellKey(nil, crdt.KindBucket, g.Bucket)
	sh, hash := lim.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	g.done = true
	if g.owner.gather == g {
		g.owner.gather = nil
	}
	c, err := lim.lookupLocked(sh, hash, name, now, false)
	if err != nil || c == nil {
		return
	}
	lim.bindIfDueLocked(sh, c, now)
	lim.captureIfDueLocked(sh, c)
	if !c.policy.Strict {
		if g.Room > 0 {
			g.owner.bucket.Receive(now.Mono, g.Room, 0, 0)
		}
		return
	}
	s := lim.strictOf(c, now)
	if s.kind != g.owner.kind || s.roster != g.roster || g.Room > 0 && s != g.owner {
		return // the limit or its division has changed
	}
	if s.receive(now, g, results) {
		lim.markDirtyLocked(sh, c)
		lim.collectDebt(c, now)
	}
}

func (g *gathers) end(x *Gather) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.open, x.number)
	close(x.ended)
}

// receive takes the answers to a question, and reports whether rights have arrived.
func (s *strictCell) receive(now Instant, g *Gather, results []GatherResult) bool {
	had := s.stock.Left(0)
	var got, others int64
	s.elsewhere = nil
	for _, id := range s.shares.Others() {
		if !slices.ContainsFunc(results, func(a GatherResult) bool { return uint64(a.Node) == id && !a.Silent && a.Strict }) {
			s.elsewhere = append(s.elsewhere, ratelimit.Holder{Node: id, Left: unknownLeft})
		}
	}
	for i := range results {
		a := &results[i]
		switch {
		case a.Silent:
			continue
		case s.kind != refilling:
			s.stock.Receive(uint64(a.Node), a.Total)
		}
		got += a.Given
		if a.Left > 0 {
			others += a.Left
			s.elsewhere = append(s.elsewhere, ratelimit.Holder{Node: uint64(a.Node), Left: a.Left})
		}
	}
	if s.kind == refilling {
		debt := min(got, max(-s.bucket.Left(now.Mono), 0))
		s.bucket.Return(now.Mono, debt)
		g.extra += max(got-debt-g.Room, 0)
		s.bucket.Receive(now.Mono, g.Room, min(got-debt, g.Room), 0)
	}
	if s.asked = now.Mono; g.purpose != forSurvey {
		s.rest(now, g, got, others)
	}
	return got > 0 || s.stock.Left(0) != had
}

// rest notes for how long this node does not ask again. If the others had little, it waits until they
// have refilled a part that is worth a question: nothing is lost, since they keep it. The pauses double
// while the others have nothing, because then they are busy, too. Of a budget, every token is worth a
// question, because it does not refill.
func (s *strictCell) rest(now Instant, g *Gather, got, others int64) {
	enough := others+got >= max(s.capacity()/16, g.Need)
	if s.kind != refilling {
		enough = others+max(s.left(now.Mono), 0) > 0
	}
	if enough {
		s.quiet, s.fruitless = 0, 0
		return
	}
	least, most := time.Second, 32*time.Second
	switch s.kind {
	case concurrent:
		least, most = 10*time.Millisecond, aheadPause
	case refilling:
		fill := s.bucket.TimeToFill()
		least, most = min(max(fill/64, 10*time.Millisecond), least), min(max(fill/8, 10*time.Millisecond), most)
	}
	if got > 0 {
		s.fruitless = 0
	}
	pause := min(least<<min(s.fruitless, 10), most)
	if len(s.elsewhere) > 0 { // a node that does not answer now may do so soon
		pause = min(pause, time.Second)
	}
	s.fruitless = min(s.fruitless+1, 100)
	s.quiet = now.Mono + pause.Nanoseconds()
}
