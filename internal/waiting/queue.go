package waiting

import (
	"cmp"
	"slices"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/mlrefill"
)

// The bounds of a queue. An agent without a waiting call finds a place beyond the first two, so that
// a flood does not shut out the others.
const (
	MaxWaiting      = 1000
	maxWaitingBytes = 16 << 20
	maxCalls        = 8192 // that wait or run
)

// Bounds are what an operator has stated about a pool.
type Bounds struct {
	Calls           int     // open at once; 0 = any
	TokensPerMinute float64 // 0 = any
	Wait            time.Duration
	LendsAll        bool // no slot stays free for light users
}

// Queue decides which model call goes to an upstream next. It reads no clock, and is not safe for
// concurrent use. Instants are monotonic ns, and greater than 0.
type Queue struct {
	Bounds Bounds

	pool    party
	calls   map[CallID]*call
	running []*call
	waiting int
	bytes   int64
	output  float64 // the average of all calls
	sweptAt int64
	news    []News

	capacity capacity
	room     room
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

// agentCalls are the calls of one agent.
type agentCalls struct {
	line   []*call // those that wait, in their order of arrival
	open   int     // those that wait or run
	output float64 // the average
	// restedAt is the instant from which a call of the agent follows a pause; 0 = it had no call.
	restedAt int64
}

type call struct {
	id    CallID
	state wire.TurnState
	agent *party
	via   uint64

	input, bytes   int64
	stream, light  bool
	arrived, heard int64
	started, ended int64
	expected       float64 // tokens
	guarantor      *party
	observation
}

// firstOutput is the expected output until a call has ended. The maximum of a request says little.
const firstOutput = 256

// NewQueue returns an empty queue. known is what another node had learned.
func NewQueue(now int64, model *mlrefill.Model, known Learned) *Queue {
	q := &Queue{calls: make(map[CallID]*call), room: newRoom(now, model)}
	q.capacity.slots.Set(min(max(known.Slots, 0), maxCalls))
	if known.KeepsRoom {
		q.room.noteLightUser(now)
	}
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
		if c = q.add(now, id, q.pool.find(now, path), t); c == nil {
			q.totals.Refused++
			return wire.TurnBusy
		}
	}
	c.heard = now
	c.via = via
	if c.state == wire.TurnWaiting && t.State == wire.TurnRunning { // another node has started it
		q.start(now, c)
		c.adopt()
	}
	if c.state == wire.TurnRunning {
		q.capacity.observe(now, c, t)
	}
	if t.State == wire.TurnEnded {
		q.end(now, c, t)
	}
	q.Tick(now)
	q.news = slices.DeleteFunc(q.news, func(n News) bool { return n.CallID == id })
	return c.state
}

// add puts a call at the end of its agent's line. It returns nil if the queue is full.
func (q *Queue) add(now int64, id CallID, agent *party, t *wire.Turn) *call {
	factor := 1
	if len(agent.line) == 0 {
		factor = 2
	}
	full := q.waiting >= factor*MaxWaiting || q.bytes >= int64(factor)*maxWaitingBytes
	if full && t.State == wire.TurnWaiting || len(q.calls) >= maxCalls {
		return nil
	}
	c := &call{id: id, state: wire.TurnWaiting, agent: agent, input: t.InputTokens, bytes: t.Bytes, stream: t.Stream, arrived: now}
	q.room.classify(now, c)
	if len(agent.line) == 0 {
		agent.beginWaiting()
	}
	agent.line = append(agent.line, c)
	agent.open++
	q.calls[id] = c
	q.waiting++
	q.bytes += c.bytes
	return c
}

func (q *Queue) leaveLine(c *call, state wire.TurnState) {
	c.state = state
	c.agent.line = without(c.agent.line, c)
	if len(c.agent.line) == 0 {
		c.agent.endWaiting()
	}
	q.room.waiting = without(q.room.waiting, c)
	q.waiting--
	q.bytes -= c.bytes
	q.news = append(q.news, News{c.id, c.via})
}

func without(list []*call, c *call) []*call {
	return slices.DeleteFunc(list, func(other *call) bool { return other == c })
}

func (q *Queue) expect(c *call) float64 {
	return float64(c.input) + cmp.Or(c.agent.output, q.output, firstOutput)
}

func (q *Queue) start(now int64, c *call) {
	c.started = now
	c.expected = q.expect(c)
	c.guarantor = c.agent.serve(now, c.expected)
	q.leaveLine(c, wire.TurnRunning)
	q.running = append(q.running, c)
	q.capacity.begin(now, c, len(q.running))
	q.totals.Started++
	q.totals.WaitedSeconds += time.Duration(now - c.arrived).Seconds()
}

// end removes a call. Without a report, it has used what was expected.
func (q *Queue) end(now int64, c *call, report *wire.Turn) {
	if c.state == wire.TurnWaiting {
		q.leaveLine(c, wire.TurnEnded)
	}
	c.ended = now
	if c.state == wire.TurnRunning {
		q.running = without(q.running, c)
		q.settle(now, c, report)
	}
	c.state = wire.TurnEnded
	c.agent.open--
	c.agent.usedAt = now
	delete(q.calls, c.id)
}

func (q *Queue) settle(now int64, c *call, report *wire.Turn) {
	if report == nil {
		q.capacity.slots.End(c.epoch, 0, 0)
		return
	}
	used := float64(report.InputTokens + report.OutputTokens)
	c.agent.charge(used-c.expected, c.guarantor)
	if used > 0 {
		output := max(float64(report.OutputTokens), 1)
		c.agent.output = average(c.agent.output, output)
		q.output = average(q.output, output)
		q.room.noteEnd(now, c)
	}
	if q.capacity.end(now, c, report, q.running) {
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
	q.capacity.stated.State(q.Bounds.TokensPerMinute)
	if q.capacity.judge(now, q.running) {
		q.room.probeNow()
	}
	if now-q.sweptAt >= sweepPause {
		q.sweep(now)
	}
	for c := q.next(now); c != nil; c = q.next(now) {
		q.start(now, c)
	}
}

func (q *Queue) sweep(now int64) {
	q.sweptAt = now
	for _, c := range q.calls {
		switch {
		case now-c.heard > int64(wire.TurnLease):
			q.end(now, c, nil)
		case c.state == wire.TurnWaiting && now-c.arrived > int64(q.Bounds.Wait):
			q.leaveLine(c, wire.TurnBusy)
			q.totals.Refused++
		}
	}
	q.pool.forgetIdle(now)
}

// next returns the call that can start now, or nil.
func (q *Queue) next(now int64) *call {
	if q.waiting == 0 || q.Bounds.Calls > 0 && len(q.running) >= q.Bounds.Calls {
		return nil
	}
	agent, guaranteed := q.pool.next(now)
	first := agent.line[0]
	if !q.capacity.allows(now, q.expect(first)) {
		return nil
	}
	if light := q.lightCall(first, guaranteed); light != nil && q.capacity.allows(now, q.expect(light)) {
		return light
	}
	if q.hasSlot(now, first.light || guaranteed) {
		return first
	}
	return nil
}

// TakeNews returns the calls that have stopped waiting, and whose callers do not know that yet.
func (q *Queue) TakeNews() []News {
	news := q.news
	q.news = nil
	return news
}

// Idle reports whether the queue has no calls.
func (q *Queue) Idle() bool { return len(q.calls) == 0 }
