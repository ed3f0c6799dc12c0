package waiting

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/mlrefill"
)

// The bounds of a queue. An agent without a waiting call finds a place beyond the first two, so that
// a flood does not shut out the others.
const (
	MaxWaiting      = 1000
	maxWaitingBytes = 64 << 20
	maxCalls        = 8192 // that wait or run
)

// Bounds are what an operator has stated about a pool.
type Bounds struct {
	Calls           int           // open at once; 0 = any
	TokensPerMinute float64       // 0 = any
	Wait            time.Duration // in the queue, or Forever
	LendsAll        bool          // no slot stays free for light users
	LearnsSlots     bool          // for the requests of middlewares
}

// Forever lets a call wait as long as its caller does.
const Forever = time.Duration(math.MaxInt64)

func (b *Bounds) statesCapacity() bool { return b.Calls > 0 || b.TokensPerMinute > 0 }

// Queue decides which model call goes to an upstream next. It reads no clock, and is not safe for
// concurrent use. Instants are monotonic ns, and greater than 0.
type Queue struct {
	Bounds Bounds

	pool    party
	calls   map[CallID]*call
	lanes   []*lane
	running int
	waiting int
	bytes   int64
	sweptAt int64
	news    []News

	stated   mlrefill.Quota
	requests requestSlots
	forecast *mlrefill.Model
	totals   wire.PoolQueue
}

// CallID names a call in a pool.
type CallID struct {
	Agent string `json:"agent"`
	ID    string `json:"id"`
}

// News tells that a call has stopped waiting.
type News struct {
	CallID
	// Via is the argument of the call's last Update.
	Via uint64
}

// agentCalls are the calls of one agent, in the whole pool or in one lane.
type agentCalls struct {
	line []*call // those that wait, in their order of arrival
	open int     // those that wait or run

	// Only a lane keeps these.
	rejections rejections
	cache      cacheUse
	output     float64 // the average
	// restedAt is the instant from which a call of the agent follows a pause; 0 = it had no call.
	restedAt int64
	// After a caller has given up, the agent's newest call goes first until hurriesUntil. The oldest
	// one would time out at the upstream, and waste what it has used there.
	hurriesUntil int64
}

type call struct {
	id     CallID
	state  wire.TurnState
	lane   *lane
	agent  *party // in the order of the pool
	inLane *party // the same agent in the order of the lane
	number uint64 // among the started calls of inLane
	via    uint64

	input, bytes   int64
	stream, light  bool
	isRequest      bool // of a middleware
	isCounted      bool // see countStart
	returns        bool // it is light, and not the first call of its agent
	arrived, heard int64
	started, ended int64
	expected       float64   // tokens
	guarantors     [2]*party // for each of parties
	stated         mlrefill.Draw
	draws          draws
	exempt         bool // from the quotas of the lane
	observation
}

func (c *call) parties() [2]*party { return [2]*party{c.agent, c.inLane} }

// NewQueue returns an empty queue. known is what another node had learned.
func NewQueue(now int64, model *mlrefill.Model, known Learned) *Queue {
	q := &Queue{Bounds: Bounds{Wait: Forever}, calls: make(map[CallID]*call), forecast: model}
	for _, m := range known.Models {
		l := q.laneOf(now, m.Model)
		l.slots.Set(min(max(m.Slots, 0), maxCalls))
		if m.KeepsRoom {
			l.room.noteLightUser(now)
		}
	}
	q.Adopt(now, &known)
	return q
}

// Update takes the state of a call as its caller knows it, and returns the state in the queue. The
// path of the agent begins with its outermost team.
func (q *Queue) Update(now int64, path []Share, t *wire.Turn, via uint64) wire.TurnState {
	id := CallID{path[len(path)-1].Name, t.ID}
	c := q.calls[id]
	if c == nil && t.State == wire.TurnEnded {
		return wire.TurnEnded
	}
	if c == nil {
		if c = q.add(now, id, path, t); c == nil {
			q.totals.Refused++
			q.noteRefusal(isRequest(t))
			return wire.TurnBusy
		}
	}
	c.heard = now
	c.via = via
	if c.state == wire.TurnWaiting && t.State == wire.TurnRunning { // another node has started it
		q.start(now, c)
		c.adopted = true
	}
	if c.state == wire.TurnRunning {
		if hasBegun(t) {
			q.countStart(c)
		}
		if c.lane.quotas.observe(now, c, t) {
			q.reviewSharing(now, c.lane)
		}
		c.lane.slots.observe(now, c, t)
	}
	if t.State == wire.TurnEnded {
		if c.state == wire.TurnWaiting || c.isAbandoned(t) {
			c.inLane.hurriesUntil = max(c.inLane.hurriesUntil, now+cmp.Or(c.started, now)-c.arrived)
		}
		q.end(now, c, t)
	}
	q.Tick(now)
	q.news = slices.DeleteFunc(q.news, func(n News) bool { return n.CallID == id })
	state := c.state
	if state == wire.TurnBusy { // Its caller need not end it, and it must not take the room of others.
		q.end(now, c, nil)
	}
	return state
}

// isAbandoned reports whether a caller has left after sending its call, and before any output.
func (c *call) isAbandoned(t *wire.Turn) bool {
	isUnanswered := t.Status == 0 && t.OutputTokens == 0
	modelWrites := c.lane.output > 1 // Embeddings have no output, and may lack a status.
	return t.InputTokens > 0 && isUnanswered && modelWrites
}

// add puts a call at the end of its agent's line. It returns nil if the queue is full.
func (q *Queue) add(now int64, id CallID, path []Share, t *wire.Turn) *call {
	agent := q.pool.find(now, path)
	factor := 1
	if len(agent.line) == 0 {
		factor = 2
	}
	full := q.waiting >= factor*MaxWaiting || q.bytes >= int64(factor)*maxWaitingBytes
	if full && t.State == wire.TurnWaiting || len(q.calls) >= maxCalls {
		return nil
	}
	c := &call{id: id, state: wire.TurnWaiting, agent: agent, input: t.InputTokens, bytes: t.Bytes, stream: t.Stream, arrived: now}
	c.isRequest = isRequest(t)
	if c.isRequest {
		q.requests.arrivedAt = now
	}
	c.lane = q.laneOf(now, t.Model)
	c.lane.open++
	c.lane.usedAt = now
	c.inLane = c.lane.order.find(now, path)
	c.lane.room.classify(now, c)
	for _, p := range c.parties() {
		if len(p.line) == 0 {
			p.beginWaiting()
		}
		p.line = append(p.line, c)
		p.open++
	}
	q.calls[id] = c
	q.waiting++
	q.bytes += c.bytes
	return c
}

func (q *Queue) leaveLine(c *call, state wire.TurnState) {
	c.state = state
	for _, p := range c.parties() {
		p.line = without(p.line, c)
		if len(p.line) == 0 {
			p.endWaiting()
		}
	}
	c.lane.room.waiting = without(c.lane.room.waiting, c)
	q.waiting--
	q.bytes -= c.bytes
	q.news = append(q.news, News{c.id, c.via})
}

func without[T comparable](list []T, element T) []T {
	if at := slices.Index(list, element); at >= 0 {
		return slices.Delete(list, at, at+1)
	}
	return list
}

func (q *Queue) start(now int64, c *call) {
	l := c.lane
	c.started = now
	c.expected = c.expectedTokens()
	for i, p := range c.parties() {
		c.guarantors[i] = p.serve(now, c.expected)
	}
	q.leaveLine(c, wire.TurnRunning)
	q.running++
	l.running = append(l.running, c)
	l.slots.begin(now, c, len(l.running))
	if c.isRequest {
		q.requests.holding = append(q.requests.holding, c)
	}
	c.stated = q.stated.Take(now, c.expected)
	c.exempt = c.inLane.rejections.isHopeless()
	if !c.exempt {
		l.quotas.take(now, c)
	}
	c.inLane.rejections.begin(now, c)
	if c.isRequest {
		q.countStart(c)
	}
}

// countStart counts a started call once. A model call counts only when its caller confirms the start,
// because a limit may still deny the call, which then gives its turn back.
func (q *Queue) countStart(c *call) {
	if !c.isCounted {
		c.isCounted = true
		q.totals.Started++
		q.totals.WaitedSeconds += time.Duration(c.started - c.arrived).Seconds()
	}
}

// hasBegun reports whether a caller has sent its call to the upstream.
func hasBegun(t *wire.Turn) bool {
	return t.State == wire.TurnRunning || t.State == wire.TurnEnded && (t.Status != 0 || t.InputTokens+t.OutputTokens > 0)
}

// end removes a call. Without a report, it has used what was expected.
func (q *Queue) end(now int64, c *call, report *wire.Turn) {
	if c.state == wire.TurnWaiting {
		q.leaveLine(c, wire.TurnEnded)
		q.noteRefusal(c.isRequest)
	}
	c.ended = now
	if c.state == wire.TurnRunning {
		q.running--
		c.lane.running = without(c.lane.running, c)
		if c.isRequest {
			q.endRequest(now, c, report)
		}
		if report != nil {
			q.settle(now, c, report)
		}
	}
	c.state = wire.TurnEnded
	c.lane.open--
	for _, p := range c.parties() {
		p.open--
		p.usedAt = now
	}
	delete(q.calls, c.id)
}

func (q *Queue) settle(now int64, c *call, report *wire.Turn) {
	l := c.lane
	if c.isAbandoned(report) { // The upstream has probably written an answer.
		report = &wire.Turn{InputTokens: int64(c.expectedInput()), OutputTokens: int64(c.expectedOutput())}
	}
	used := float64(report.InputTokens + report.OutputTokens)
	for i, p := range c.parties() {
		p.charge(used-c.expected, c.guarantors[i])
	}
	if used > 0 {
		output := max(float64(report.OutputTokens), 1)
		c.inLane.output = average(c.inLane.output, output)
		l.output = average(l.output, output)
		l.input = average(l.input, float64(c.input))
		c.noteInput(now, report.InputTokens)
		l.room.noteEnd(now, c)
	}
	q.stated.Settle(now, c.stated, used)
	l.quotas.settle(now, c, report)
	if Rejected(report.Status) {
		c.inLane.restedAt = 0 // A batch pauses after a failure, too.
		q.totals.Rejected++
	}
}

// average moves an average towards a value. The first value replaces a zero.
func average(mean, value float64) float64 {
	mean = cmp.Or(mean, value)
	return mean + (value-mean)/8
}

// sweepPause is the time between two searches for calls whose time is over.
const sweepPause = int64(250 * time.Millisecond)

// Tick starts the calls that can start. Call it several times a second while the queue is not Idle.
func (q *Queue) Tick(now int64) {
	q.stated.State(q.Bounds.TokensPerMinute)
	for _, l := range q.lanes {
		q.judge(now, l)
	}
	if now-q.sweptAt >= sweepPause {
		q.sweep(now)
	}
	q.releaseLongRequests(now)
	for c := q.next(now); c != nil; c = q.next(now) {
		if q.learnsFrom(c) && q.isOverdue(now, c) { // The next sweep may be many requests away.
			q.refuse(c)
		} else {
			q.start(now, c)
		}
	}
}

func (q *Queue) isOverdue(now int64, c *call) bool {
	wait := q.Bounds.Wait
	if wait == Forever && q.learnsFrom(c) {
		wait = defaultRequestWait
	}
	return now-c.arrived > int64(wait)
}

func (q *Queue) refuse(c *call) {
	q.leaveLine(c, wire.TurnBusy)
	q.totals.Refused++
	q.noteRefusal(c.isRequest)
}

func (q *Queue) sweep(now int64) {
	q.sweptAt = now
	for _, c := range q.calls {
		switch {
		case now-c.heard > int64(wire.TurnLease):
			q.end(now, c, nil)
		case c.state == wire.TurnWaiting && q.isOverdue(now, c):
			q.refuse(c)
		}
	}
	q.pool.forgetIdle(now)
	for _, l := range q.lanes {
		l.order.forgetIdle(now)
	}
}

// next returns the call that can start now, or nil.
func (q *Queue) next(now int64) *call {
	if q.waiting == 0 || q.Bounds.Calls > 0 && q.running >= q.Bounds.Calls {
		return nil
	}
	ready := make([]*call, 0, maxLanes)
	for _, l := range q.lanes {
		if c := q.nextOf(now, l); c != nil {
			ready = append(ready, c)
		}
	}
	if len(ready) == 0 {
		return nil
	}
	first, _ := q.pool.nextCall(now, func(agent *party) (oldest *call) {
		for _, c := range ready {
			if c.agent == agent && (oldest == nil || c.arrived < oldest.arrived) {
				oldest = c
			}
		}
		return oldest
	})
	if !q.stated.Allows(now, first.expectedTokens()) {
		return nil
	}
	return first
}

// TakeNews returns the calls that have stopped waiting, and whose callers do not know that yet.
func (q *Queue) TakeNews() []News {
	news := q.news
	q.news = nil
	return news
}

// Idle reports whether the queue has no calls.
func (q *Queue) Idle() bool { return len(q.calls) == 0 }
