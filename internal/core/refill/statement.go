package refill

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/mlrefill"
)

// This file exchanges the statements about a pool. In a statement, one node publishes its demand,
// its estimate of the capacity, and the shares that it has given to other nodes. Without
// statements, a busy node would keep its first share while an idle node wasted its own.
//
// Suppose that A and B each have half of a pool of 100 tokens a second, and A gives a tenth of the
// pool to B. A goes down to 40 when publishLocked makes the statement, and B goes up to 60 when
// hear merges it. The invariant is that the giver lowers its rate before the receiver raises its
// own. The caller stores a statement before it sends it, so A stays at 40 after a crash, too.
//
// The tokens that belong to the share move in the same order. A has given a fifth of its share, so
// it takes 2 of its 10 tokens from its bucket, and B adds them. A statement has the totals of the
// shares and tokens that its node has ever given in a ledger, and the receiver adds only their
// growth. So a repeated statement adds nothing, and the next one makes up for a lost one.
//
// p.window counts the tokens that callers have asked for (offered) and got (admitted) since the
// last tick. Reports are the outcomes of calls, from which a node estimates the capacity. A node's
// activity is the admissions and the reports of its last tick. p.part is this node's bucket, and
// adoptLocked sets its rate from the ledger.

// exchange tracks the statements sent and received.
type exchange struct {
	received map[uint64]int64 // time of the latest statement of each peer
	sent     int64            // time of this node's latest statement
	version  uint64           // newest ledger in it
}

// Beginning is the value of the register that begins a ledger of a pool. Its founders are the
// nodes that start with a share; see ledger.go.
type Beginning struct {
	Founders []uint64 `json:"founders"`
	First    bool     `json:"first,omitempty"` // the writer knew of no earlier ledger
}

// EncodeBeginning encodes the value of the register.
func EncodeBeginning(b Beginning) ([]byte, error) { return json.Marshal(b) }

// ParseBeginning decodes the value of the register.
func ParseBeginning(value []byte) (b Beginning, err error) {
	if err = json.Unmarshal(value, &b); err == nil && len(b.Founders) == 0 {
		err = fmt.Errorf("refill: the ledger has no founders")
	}
	return b, err
}

// StatementName returns the name of the register with a node's statement about a pool.
func StatementName(pool string, node uint64) string {
	return pool + "/" + strconv.FormatUint(node, 16)
}

// ParseStatementName is the inverse of StatementName.
func ParseStatementName(name string) (pool string, node uint64, ok bool) {
	i := strings.LastIndexByte(name, '/')
	if i <= 0 {
		return "", 0, false
	}
	node, err := strconv.ParseUint(name[i+1:], 16, 64)
	return name[:i], node, err == nil && node != 0
}

func encodeStatement(s mlrefill.Statement) ([]byte, error) { return json.Marshal(s) }

func parseStatement(value []byte, node uint64) (s mlrefill.Statement, ok bool) {
	if json.Unmarshal(value, &s) != nil || s.Node != node || !s.Valid() {
		return s, false
	}
	return s, true
}

// A node sends a statement each second while something changes, and otherwise at this interval
// to show that it is alive.
const (
	quietStatement = 10 * second
	peerSilence    = 3 * quietStatement
)

// publishLocked returns the statement of this tick, if one is due.
func (p *Pool) publishLocked(now int64, seconds float64) (mlrefill.Statement, bool) {
	m := p.c.members.Load()
	// Without a ledger, there are no shares to publish.
	if p.ledger.Version() == 0 {
		return mlrefill.Statement{}, false
	}
	hasReports := p.feedback.lastOutcomes != 0 && now-p.feedback.lastOutcomes < feedbackTimeout
	hasDemand := p.window.offered > 0 || p.lastWindow.offered > 0 || p.peersExpectDemandLocked()
	idle := !hasDemand && !hasReports && p.ledger.Settled()
	// The first statement is always due. So is each one while the ledger is not settled, which
	// means that the nodes change to a new ledger: they can close the old one only when all have
	// announced the new one. Otherwise, a node without peers sends none, and an idle node one in
	// each quietStatement.
	if m.count() == 1 && p.ledger.Settled() && p.exchange.sent != 0 || idle && p.exchange.sent != 0 && now-p.exchange.sent < quietStatement {
		return mlrefill.Statement{}, false
	}
	p.demand.Advance(p.c.model, now)
	e := p.demand.Expect()
	d := mlrefill.Demand{
		Forecast: e.Mean, Deviation: e.Deviation, Protected: p.lastPlan.Protected,
		Offered: p.window.offered / seconds, Admitted: p.window.admitted / seconds,
	}
	switch {
	case p.c.opts.EqualParts:
		d = mlrefill.Demand{Offered: d.Offered, Admitted: d.Admitted}
	case p.c.opts.NoForecast:
		d = mlrefill.Demand{Forecast: d.Offered, Offered: d.Offered, Admitted: d.Admitted}
	}
	// Without reports, the estimate says nothing, and the peers ignore the value 0.
	own := 0.0
	if hasReports {
		own = p.capacity.Rate()
	}
	// Publish gives away the share that this node does not need, and returns the µtok of level that
	// go with it. Charge removes those, and adoptLocked lowers the rate. Both happen under the
	// pool's lock, before the statement can leave.
	level := p.part.Divisible(now)
	s, tokens := p.ledger.Publish(d, p.agreedCapacityLocked(now), own, p.feedback.completed, level)
	s.Activity = new(p.feedback.lastTick)
	p.part.Charge(now, int64(tokens))
	p.exchange.sent = now
	p.adoptLocked(now)
	return s, true
}

// peersExpectDemandLocked reports whether a peer expects demand, so that this node may have to
// give it a part.
func (p *Pool) peersExpectDemandLocked() bool {
	for _, s := range p.ledger.Peers() {
		if s.Forecast > 0 {
			return true
		}
	}
	return false
}

// agreedCapacityLocked returns the capacity from which all nodes compute their parts. Nodes that
// exchange their activity judge the same calls, and their estimates differ only by chance. So their
// median counts: of 90, 100 and 105, that is 100, and of two estimates the lower one. The lowest of
// many would add up the mistakes of all nodes.
//
// The estimate of a node without recent activity is an upper bound instead, as is the pool's own
// limit. If a fourth such node states 80, the result is 80. That includes the statements of
// releases up to 0.7.0, which have no activity. A Capacity of 0 means that the node has no
// estimate.
func (p *Pool) agreedCapacityLocked(now int64) float64 {
	estimates := []float64{p.capacity.Rate()}
	most := p.capacity.Limit()
	for _, s := range p.freshPeersLocked(now) {
		switch {
		case s.Capacity == 0:
		case p.hasActivityLocked(now, &s):
			estimates = append(estimates, s.Capacity)
		default:
			most = min(most, s.Capacity)
		}
	}
	slices.Sort(estimates)
	return min(estimates[(len(estimates)-1)/2], most)
}

// hasActivityLocked reports whether a statement tells what its node sees now.
func (p *Pool) hasActivityLocked(now int64, s *mlrefill.Statement) bool {
	return s.Activity != nil && now-p.exchange.received[s.Node] < quietStatement
}

// freshPeersLocked returns the recent statements of other nodes.
func (p *Pool) freshPeersLocked(now int64) []mlrefill.Statement {
	return slices.DeleteFunc(p.ledger.Peers(), func(s mlrefill.Statement) bool {
		at := p.exchange.received[s.Node]
		return at == 0 || now-at >= peerSilence
	})
}

// hear merges a node's statement. restored marks a statement read from disk at start, whose
// tokens were credited before.
func (p *Pool) hear(now int64, s mlrefill.Statement, restored bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	// A node's own statement has the shares that it has given away, which it must not use again.
	if s.Node == p.c.opts.Self {
		p.ledger.Restore(s)
		p.adoptLocked(now)
		return
	}
	// tokens is what the sender's total for this node has grown by since its last merged statement.
	// It is 0 for a statement that is not newer.
	tokens := p.ledger.Merge(s)
	if restored {
		p.adoptLocked(now)
		return
	}
	if p.exchange.received == nil {
		p.exchange.received = make(map[uint64]int64)
	}
	p.exchange.received[s.Node] = now
	// The bucket grows to the new share first, because Refund drops what does not fit. The bound
	// only keeps the conversion from overflowing.
	p.adoptLocked(now)
	p.part.Refund(now, int64(min(tokens, uint64(unlimitedDebt))))
}

func (p *Pool) appendStatementLocked(s mlrefill.Statement, writes []Write) []Write {
	p.exchange.version = p.ledger.Version()
	value, err := encodeStatement(s)
	if err != nil {
		return writes
	}
	return append(writes, Write{WriteStatement, p.tenant, StatementName(p.name, p.c.opts.Self), value})
}
