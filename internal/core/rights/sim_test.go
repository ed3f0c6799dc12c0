package rights

import (
	"slices"

	"github.com/openclaw/clawd/ratelimit"
)

// The simulator runs random schedules of a cluster that shares one refilling limit, and one budget per
// period or one limit of concurrency. Each step is one event on one node: a request, a message, a flush, a crash, a restored
// backup, a jump of a clock, a change of members. Any message may arrive in any order, twice or never.
// A partition is therefore a schedule in which some messages do not arrive.
const (
	simToken    = ratelimit.Token
	simSize     = 12 * simToken // capacity of the limit, and the budget of a period
	simSecond   = int64(1e9)
	simPeriod   = int64(8000) // ms
	simReach    = int64(12000)
	simMaxNodes = 5
	simSeed     = 1
)

// simLimit refills one token per second.
var simLimit = ratelimit.Limit{Capacity: simSize, Floor: simSize, RateNum: 1, RateDen: 1000}

// mistake is an error that an implementation could make. The simulator must catch each.
type mistake int

const (
	none                   mistake = iota
	answerBeforeDisk               // a node answers before the tokens that it gives are deducted on disk
	fullAfterRestart               // a bucket is full after a restart
	answerCountsTwice              // a node counts a repeated answer again
	roomOnArrival                  // a node reserves room when tokens arrive, not when it asks for them
	oldPartInUse                   // a node announces a roster and continues to use its earlier part
	callNumbersRepeat              // after a restart, a node uses the numbers of earlier calls again
	restoredDiskHasPart            // a node uses its part after a restored backup, or on a copied disk
	declarationBeforeDisk          // a node announces a roster before that is on disk
	budgetBeforeHorizon            // a node uses the budget of a period before its horizon is on disk
	refillByWallClock              // a restarted node refills for the time that its wall clock shows
	agreedTooEarly                 // a node ends a transition without the announcements of all others
	budgetDividedAgain             // a node adopts a roster for a period whose budget it has used
	newcomerIsFull                 // the bucket of a new member is full
	largerPartIsFull               // a larger part comes with tokens
	openHoldsNotStated             // a node uses a new roster without stating that it has more holds than its part
	transfersOutliveRoster         // places that were transferred under one roster count under the next
	carryStaysInPeriod             // rights that roll over also remain in their period
	borrowedHoldsNotStated         // a new member uses its first roster without stating the holds on borrowed places
	mistakes
)

type simRand uint64

func (r *simRand) next() uint64 {
	*r += 0x9e3779b97f4a7c15
	z := uint64(*r)
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

func (r *simRand) n(most int) int { return int(r.next() % uint64(most)) }

func (r *simRand) oneIn(n int) bool { return r.n(n) == 0 }

// simAllowance is the allowance of one period.
type simAllowance struct {
	start int64
	Allowance
}

// simDisk is what a node has on disk.
type simDisk struct {
	declaration Declaration
	level       int64
	wall        int64
	used        bool // there is a record of the bucket
	allowances  []simAllowance
}

func (d *simDisk) clone() simDisk {
	c := *d
	c.declaration = d.declaration.clone()
	c.allowances = cloneAllowances(d.allowances)
	return c
}

func cloneAllowances(list []simAllowance) []simAllowance {
	list = slices.Clone(list)
	for i := range list {
		list[i].Transfers = slices.Clone(list[i].Transfers)
	}
	return list
}

// simNode is one process.
type simNode struct {
	id      uint64
	running bool
	copied  bool // its disk was copied or restored
	started int64
	paused  int64 // time that its monotonic clock has missed
	frozen  int64 // since when it is suspended, 0 = it is not
	drift   int64 // 64ths by which its clock is too fast
	wall    int64 // ms that its wall clock is ahead

	rosters    *Rosters
	shares     *Shares
	bucket     Bucket
	used       bool
	allowances []simAllowance
	period     int64
	held       int64 // places that clients occupy

	calls     []simCall
	lastCall  int
	answers   []simMessage // wait for the disk
	admitted  []simUse     // wait for the disk
	published uint64
	disk      simDisk
	backup    simDisk
}

// simUse is an admission that the client does not know of yet.
type simUse struct {
	entry  int // of the log, or
	period int64
	amount int64
}

// simCall is a question to the other nodes.
type simCall struct {
	number   int
	period   int64 // of a budget, else 0
	need     int64
	room     int64
	got      int64
	answered uint64
	entries  []int
}

type simMessage struct {
	answer   bool
	from, to uint64
	call     int
	period   int64
	need     int64
	wish     int64
	amount   int64
	entry    int
}

// simEntry is an amount that left a bucket for a request. If that was admitted, it counts from then.
type simEntry struct {
	at       int64
	amount   int64
	admitted bool
}

type simWorld struct {
	simRand
	mistake mistake

	// Each schedule prefers some events, since a mistake often needs many of one kind.
	pace    int // ms between events, at most
	refills int // share of the requests that are about the refilling limit, of 8
	changes int // share of the events that change members, clocks and processes, of 100
	gossips int // share of the events that deliver published facts, of 100

	places   bool // the allowance is a limit of concurrency
	rollover int64
	mostOpen int64 // places that clients occupied at one time

	now          int64
	lastGone     int64 // the last horizon of all nodes that are gone
	nodes        []*simNode
	messages     []simMessage
	log          []simEntry
	budgets      map[int64]int64
	members      []uint64
	gone         []uint64
	rosters      []Roster
	declarations []Declaration
	version      uint64
	allowed      int

	spare []*simNode // memory of earlier schedules
}

// run runs one schedule and reports whether a limit was exceeded.
func (w *simWorld) run(seed uint64, m mistake, steps int) bool {
	w.begin(seed, m)
	for range steps {
		w.step()
	}
	w.drainAll()
	w.answerAll() // what was on its way would be too much now
	w.drainAll()
	return w.exceeded()
}

func (w *simWorld) drainAll() {
	for _, p := range w.nodes {
		w.drain(p)
	}
}

// answerAll delivers all answers, and ends the calls.
func (w *simWorld) answerAll() {
	for _, m := range w.messages {
		for _, p := range w.nodes {
			if m.answer && p.id == m.to && p.running {
				w.receive(p, &m)
			}
		}
	}
	for _, p := range w.nodes {
		for p.running && len(p.calls) > 0 {
			w.finish(p, 0)
		}
	}
}

// drain spends all that a node has. So a schedule fails if there are too many rights, even if no
// request has used them yet.
func (w *simWorld) drain(p *simNode) {
	if !p.running {
		if slices.Contains(w.gone, p.id) || !w.alone(p) {
			return
		}
		w.start(p)
	}
	if n := w.bucketOf(p).Left(w.monoOf(p)); n > 0 {
		p.bucket.Take(w.monoOf(p), n)
		w.spend(p, n)
	}
	w.allowanceOf(p, w.presentAllowance(p))
	for i := range p.allowances {
		s, part := w.allowanceOf(p, p.allowances[i].start)
		if n := s.Left(part); n > 0 && s.Take(part, n) {
			p.admitted = append(p.admitted, simUse{period: s.start, amount: n})
		}
	}
	w.flush(p)
}

func (w *simWorld) reset(seed uint64, m mistake) {
	clear(w.budgets)
	*w = simWorld{
		simRand: simRand(seed), mistake: m, now: simSecond, budgets: w.budgets, spare: append(w.spare, w.nodes...), nodes: w.nodes[:0],
		messages: w.messages[:0], log: w.log[:0], members: w.members[:0], gone: w.gone[:0], rosters: w.rosters[:0], declarations: w.declarations[:0],
	}
	if w.budgets == nil {
		w.budgets = make(map[int64]int64)
	}
}

// add adds a process.
func (w *simWorld) add(id uint64) *simNode {
	p := &simNode{}
	if n := len(w.spare); n > 0 {
		p, w.spare = w.spare[n-1], w.spare[:n-1]
		*p = simNode{calls: p.calls[:0], answers: p.answers[:0], admitted: p.admitted[:0], allowances: p.allowances[:0]}
	}
	p.id = id
	w.nodes = append(w.nodes, p)
	return p
}

func (w *simWorld) begin(seed uint64, m mistake) {
	w.reset(seed, m)
	w.pace = [...]int{30, 300, 2000}[w.n(3)]
	w.refills = [...]int{0, 4, 8}[w.n(3)]
	w.changes = [...]int{3, 8, 25}[w.n(3)]
	w.gossips = [...]int{2, 10, 25}[w.n(3)]
	switch seed % 3 {
	case 0:
		w.rollover = simRollover
	case 1:
		w.places = true
	}
	n := 1 + w.n(3)
	for range n {
		w.join()
	}
	if w.oneIn(8) {
		return // the first roster comes later, with the first strict limit
	}
	w.version++
	first := Roster{Version: w.version, Nodes: slices.Clone(w.members), First: true}
	w.rosters = append(w.rosters, first)
	first.Agreed, first.Age = true, forever
	for _, p := range w.nodes {
		p.disk.declaration = Declaration{Node: p.id, Epoch: 1, Rosters: []Roster{first}, Horizon: w.wallOf(p) + simReach}
		p.disk.declaration.Places.Roster = first.Version
		w.declarations = append(w.declarations, p.disk.declaration.clone())
		w.start(p)
	}
	if w.places && seed%2 == 0 && n > 1 {
		w.beginBorrowing()
	}
}

// propose lets a node create the next roster, if that is due.
func (w *simWorld) propose(p *simNode) {
	if next, due := p.rosters.Next(w.lastGone, simReach*int64(w.n(2))); due && (!next.First || len(w.rosters) == 0) {
		w.version++
		next.Version = w.version
		w.rosters = append(w.rosters, next)
	}
}

func (w *simWorld) join() {
	if len(w.members) == simMaxNodes {
		return
	}
	p := w.add(uint64(len(w.members) + 1))
	p.drift, p.wall = int64(w.n(3)-1), int64(w.n(4000))
	w.members = append(w.members, p.id)
	p.disk.declaration.Node = p.id
	w.start(p)
}

func (w *simWorld) monoOf(p *simNode) int64 {
	d := w.now - p.started - p.paused
	return 1 + d + d/64*p.drift
}

func (w *simWorld) wallOf(p *simNode) int64 { return w.now/1e6 + p.wall }

// start starts a process on a disk.
func (w *simWorld) start(p *simNode) {
	p.running, p.started, p.paused, p.frozen = true, w.now, 0, 0
	p.rosters, p.shares, p.published = NewRosters(p.id), nil, p.disk.declaration.Epoch
	p.calls, p.answers, p.admitted = p.calls[:0], p.answers[:0], p.admitted[:0]
	if w.mistake == callNumbersRepeat {
		p.lastCall = 0
	}
	p.rosters.Restore(p.disk.declaration)
	if p.copied && w.mistake != restoredDiskHasPart {
		p.rosters.Suspend()
	}
	p.rosters.SetMembers(w.monoOf(p), w.members[:max(int(p.id), 1+w.n(len(w.members)))], nil)
	p.used, p.period, p.allowances = false, 0, cloneAllowances(p.disk.allowances)
	w.refresh(p)
	if p.disk.used {
		l := w.limitOf(p)
		level := p.disk.level
		switch w.mistake {
		case fullAfterRestart:
			level = l.Capacity
		case refillByWallClock:
			level = min(l.Capacity, level+max(w.wallOf(p)-p.disk.wall, 0)*simToken/1000/int64(len(w.members)))
		}
		p.bucket, p.used = NewBucket(w.monoOf(p), level, l), true
	}
}

func (w *simWorld) limitOf(p *simNode) ratelimit.Limit {
	return p.shares.Limit(&simLimit, simToken, simSeed)
}

// refresh applies changed shares.
func (w *simWorld) refresh(p *simNode) {
	if p.shares != nil && p.shares.Generation == p.rosters.Generation() {
		return
	}
	now := w.monoOf(p)
	p.shares = p.rosters.Shares(now)
	if !p.used || w.mistake == oldPartInUse && w.limitOf(p).Capacity < p.bucket.capacity {
		return
	}
	more := w.limitOf(p).Capacity - p.bucket.capacity
	p.bucket.SetLimit(now, w.limitOf(p))
	if w.mistake == largerPartIsFull && more > 0 {
		p.bucket.Return(now, more)
	}
}

// bucketOf returns the bucket of a node, and creates it if the node has no record of it.
func (w *simWorld) bucketOf(p *simNode) *Bucket {
	w.refresh(p)
	if !p.used {
		now, l := w.monoOf(p), w.limitOf(p)
		level := p.shares.Fill(now, &simLimit, simToken, simSeed)
		if w.mistake == newcomerIsFull {
			level = l.Capacity
		}
		p.bucket, p.used = NewBucket(now, level, l), true
	}
	return &p.bucket
}

// allowanceOf returns the allowance of a period, and this node's part.
func (w *simWorld) allowanceOf(p *simNode, period int64) (*simAllowance, int64) {
	w.refresh(p)
	if w.places {
		return w.placesOf(p, period)
	}
	part := p.shares.Budget(period, simSize, simToken, simSeed)
	if w.mistake == budgetBeforeHorizon && !p.rosters.closed {
		part = p.shares.part(period, simSize, simToken, simSeed).amount
	}
	for i := range p.allowances {
		if p.allowances[i].start == period {
			return &p.allowances[i], part
		}
	}
	p.allowances = append(p.allowances, simAllowance{start: period})
	return &p.allowances[len(p.allowances)-1], part
}

func (w *simWorld) step() {
	if w.oneIn(2) {
		w.now += int64(w.n(w.pace)) * 1e6
	}
	p := w.nodes[w.n(len(w.nodes))]
	if !p.running {
		w.stopped(p)
		return
	}
	if p.frozen != 0 {
		if w.oneIn(3) {
			if w.oneIn(2) { // the clock stood still, too
				p.paused += w.now - p.frozen
			}
			p.frozen = 0
		}
		return
	}
	switch k := w.n(100); {
	case k < w.changes:
		w.fault(p)
	case k < w.changes+w.gossips:
		w.gossip(p)
	case k < 60:
		if w.n(8) < w.refills {
			w.request(p)
		} else {
			w.requestBudget(p)
		}
	case k < 63:
		w.ask(p, 0, 0)
	case k < 67 && w.places:
		w.endHold(p)
	case k < 83:
		w.deliver()
	case k < 96:
		w.flush(p)
	case len(p.calls) > 0:
		w.finish(p, w.n(len(p.calls)))
	}
}

// fault changes the members, clocks and processes.
func (w *simWorld) fault(p *simNode) {
	switch w.n(13) {
	case 12: // it asks for a roster without itself, or for a part again
		if p.rosters.Known() && p.rosters.own.Leaving == 0 {
			p.rosters.own.Leaving = p.rosters.Version()
		} else {
			p.rosters.own.Leaving = 0
		}
		p.rosters.changed()
	case 0, 1, 2:
		p.running = false
	case 3:
		p.frozen = w.now
	case 4:
		p.wall += int64(w.n(40000)) - 16000
	case 5, 8:
		w.join()
	case 6:
		p.backup = p.disk.clone()
	case 7: // a second process starts on a copy of the disk
		if len(w.nodes) < 2*simMaxNodes {
			c := w.add(p.id)
			c.disk, c.copied, c.lastCall = p.disk.clone(), true, len(w.nodes)<<20
			w.start(c)
		}
	default:
		w.propose(p)
	}
}

// stopped starts a process again, on its disk or on a backup, or an operator forgets the node.
func (w *simWorld) stopped(p *simNode) {
	switch k := w.n(12); {
	case slices.Contains(w.gone, p.id):
	case k < 5:
		w.start(p)
	case k == 5 && p.backup.declaration.Epoch > 0:
		p.disk, p.copied = p.backup.clone(), true
		w.start(p)
	case k == 6 && w.alone(p):
		w.gone = append(w.gone, p.id)
		for i := range w.declarations {
			if w.declarations[i].Node == p.id {
				w.lastGone = max(w.lastGone, w.declarations[i].Horizon)
			}
		}
	}
}

// alone reports whether no other process has the identity of p.
func (w *simWorld) alone(p *simNode) bool {
	return !slices.ContainsFunc(w.nodes, func(q *simNode) bool { return q != p && q.id == p.id && q.running })
}

// settle delivers all facts to all nodes that respond, so that a transition may end.
func (w *simWorld) settle() {
	for range 2 {
		for _, p := range w.nodes {
			if !p.running || p.frozen != 0 {
				continue
			}
			if n := len(w.rosters); n > 0 {
				w.adopt(p, w.rosters[n-1])
			}
			gone := slices.DeleteFunc(slices.Clone(w.gone), func(id uint64) bool { return id == p.id })
			p.rosters.SetMembers(w.monoOf(p), w.members, gone)
			for i := range w.declarations {
				p.rosters.Hear(w.monoOf(p), w.declarations[i])
			}
			w.statePlaces(p)
			w.refresh(p)
			w.flush(p)
		}
	}
}

// gossip delivers some published fact, new or old.
func (w *simWorld) gossip(p *simNode) {
	now := w.monoOf(p)
	switch k := w.n(9); {
	case k == 8:
		w.settle()
	case k == 0:
		gone := slices.DeleteFunc(slices.Clone(w.gone), func(id uint64) bool { return id == p.id })
		p.rosters.SetMembers(now, w.members, gone[:w.n(len(gone)+1)])
	case k < 3 && len(w.rosters) > 0:
		w.adopt(p, w.rosters[len(w.rosters)-1-min(w.n(len(w.rosters)), w.n(len(w.rosters)))])
	case k == 3:
		p.rosters.Extend(w.wallOf(p) + simReach)
	case len(w.declarations) > 0:
		n := len(w.declarations)
		p.rosters.Hear(now, w.declarations[n-1-min(w.n(n), w.n(n))])
	}
	if x := p.rosters.newest(); w.mistake == agreedTooEarly && x != nil && !p.rosters.closed && len(p.rosters.own.Rosters) > 1 {
		x.Agreed = true
		p.rosters.changes++
	}
	w.statePlaces(p)
	if w.mistake == declarationBeforeDisk {
		w.publish(p, p.rosters.own)
	}
	w.refresh(p)
}

func (w *simWorld) adopt(p *simNode, r Roster) {
	if w.mistake == budgetDividedAgain {
		horizon := p.rosters.own.Horizon
		p.rosters.own.Horizon = 0
		defer func() { p.rosters.own.Horizon = horizon }()
	}
	p.rosters.Adopt(w.monoOf(p), r)
}

func (w *simWorld) publish(p *simNode, s Declaration) {
	if s.Epoch > p.published && !p.rosters.closed {
		p.published = s.Epoch
		w.declarations = append(w.declarations, s.clone())
	}
}

// flush writes the state of a node to its disk. Then its answers may leave.
func (w *simWorld) flush(p *simNode) {
	now := w.monoOf(p)
	if p.rosters.own.Epoch != p.disk.declaration.Epoch {
		s := p.rosters.Declaration(now)
		p.disk.declaration = s
		p.rosters.Saved(&s)
		w.publish(p, s)
	}
	if p.used {
		p.disk.used, p.disk.level, p.disk.wall = true, p.bucket.Left(now), w.wallOf(p)
	}
	p.disk.allowances = cloneAllowances(p.allowances)
	w.messages = append(w.messages, p.answers...)
	p.answers = p.answers[:0]
	for _, u := range p.admitted {
		w.allowed++
		switch {
		case u.amount == 0:
			w.log[u.entry].admitted = true
		case w.places:
			w.hold(p, u.amount)
		default:
			w.budgets[u.period] += u.amount
		}
	}
	p.admitted = p.admitted[:0]
}

func (w *simWorld) spend(p *simNode, amount int64) {
	w.log = append(w.log, simEntry{at: w.now, amount: amount})
	p.admitted = append(p.admitted, simUse{entry: len(w.log) - 1})
}

// request asks a node for tokens of the refilling limit.
func (w *simWorld) request(p *simNode) {
	n := int64(1+min(w.n(12), w.n(12), w.n(12))) * simToken
	if w.bucketOf(p).Take(w.monoOf(p), n) {
		w.spend(p, n)
		return
	}
	w.ask(p, 0, n)
}

// requestBudget asks a node for a part of the budget of its present period, or for places.
func (w *simWorld) requestBudget(p *simNode) {
	period, n := w.presentAllowance(p), int64(1+w.n(5))*simToken
	s, part := w.allowanceOf(p, period)
	if s.Take(part, n) {
		p.admitted = append(p.admitted, simUse{period: period, amount: n})
		return
	}
	w.ask(p, period, n)
}

// ask asks the other nodes for what a request lacks, or for more tokens in advance.
func (w *simWorld) ask(p *simNode, period, need int64) {
	if len(p.calls) == 3 {
		return
	}
	p.lastCall++
	c := simCall{number: p.lastCall, period: period, need: need}
	if period == 0 && w.mistake != roomOnArrival {
		c.room = w.bucketOf(p).Reserve(w.monoOf(p), simSize)
	}
	p.calls = append(p.calls, c)
	for _, id := range w.members {
		if id != p.id {
			w.messages = append(w.messages, simMessage{
				from: p.id, to: id, call: c.number, period: period, need: need / int64(1+w.n(len(w.members))), wish: c.room / 2,
			})
		}
	}
}

// deliver delivers a message, or loses it.
func (w *simWorld) deliver() {
	if len(w.messages) == 0 {
		return
	}
	at := w.n(len(w.messages))
	m := w.messages[at]
	if !w.oneIn(6) {
		w.messages[at] = w.messages[len(w.messages)-1]
		w.messages = w.messages[:len(w.messages)-1]
	}
	if w.oneIn(12) {
		return
	}
	from := w.n(len(w.nodes))
	for i := range w.nodes {
		p := w.nodes[(from+i)%len(w.nodes)]
		if p.id == m.to && p.running && p.frozen == 0 {
			if m.answer {
				w.receive(p, &m)
			} else {
				w.give(p, &m)
			}
			return
		}
	}
}

// give answers the question of another node.
func (w *simWorld) give(p *simNode, m *simMessage) {
	a := simMessage{answer: true, from: p.id, to: m.from, call: m.call, period: m.period}
	if m.period != 0 {
		s, part := w.allowanceOf(p, m.period)
		a.amount = s.Give(part, m.from, m.need, simSize)
	} else {
		a.amount = w.bucketOf(p).Give(w.monoOf(p), m.need, m.wish)
		w.log = append(w.log, simEntry{at: w.now, amount: a.amount})
		a.entry = len(w.log) - 1
	}
	if w.mistake == answerBeforeDisk {
		w.messages = append(w.messages, a)
		return
	}
	p.answers = append(p.answers, a)
}

func (w *simWorld) receive(p *simNode, m *simMessage) {
	if m.period != 0 {
		s, _ := w.allowanceOf(p, m.period)
		if w.mistake == answerCountsTwice {
			t := s.transfer(m.from)
			t.Received += m.amount - min(t.Received, m.amount)/2
		}
		s.Receive(m.from, m.amount)
	}
	at := slices.IndexFunc(p.calls, func(c simCall) bool { return c.number == m.call && c.period == m.period })
	if at < 0 {
		return
	}
	c := &p.calls[at]
	if c.answered&(1<<m.from) != 0 && w.mistake != answerCountsTwice {
		return
	}
	c.answered |= 1 << m.from
	if m.period == 0 {
		c.got += m.amount
		c.entries = append(c.entries, m.entry)
	}
	if w.oneIn(2) {
		w.finish(p, at)
	}
}

// finish ends a call with the answers that have arrived.
func (w *simWorld) finish(p *simNode, at int) {
	c := p.calls[at]
	p.calls = slices.Delete(p.calls, at, at+1)
	if c.period != 0 {
		if s, part := w.allowanceOf(p, c.period); s.Take(part, c.need) {
			p.admitted = append(p.admitted, simUse{period: c.period, amount: c.need})
		}
		return
	}
	now, b := w.monoOf(p), w.bucketOf(p)
	if w.mistake == roomOnArrival {
		c.room = b.Reserve(now, simSize)
	}
	if !b.Receive(now, c.room, c.got, c.need) || c.need == 0 {
		return
	}
	need := c.need
	for _, e := range c.entries {
		n := min(w.log[e].amount, need)
		need -= n
		if n > 0 && w.mistake != answerCountsTwice {
			w.log[e].amount = n
			p.admitted = append(p.admitted, simUse{entry: e})
		} else if n > 0 {
			w.spend(p, n)
		}
	}
	if need > 0 {
		w.spend(p, need)
	}
}

// exceeded compares the admitted amounts with one central bucket and with the budgets.
func (w *simWorld) exceeded() bool {
	if w.mostOpen > simSize || w.budgetExceeded() {
		return true
	}
	level, last := int64(simSize), int64(0)
	for i := range w.log {
		e := &w.log[i]
		if !e.admitted {
			continue
		}
		level = min(simSize, level+(e.at-last)/1000*65/64+2) - e.amount
		last = e.at
		if level < 0 {
			return true
		}
	}
	return false
}
