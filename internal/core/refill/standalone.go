package refill

import (
	"bytes"
	"cmp"
	"encoding/json"
	"math"
	"slices"
	"strconv"

	"github.com/openclaw/clawd/mlrefill"
)

// standaloneAgents manages the agents with an adaptive rate but without a pool. Each agent has one
// rate in the whole cluster, decided by its owner: the reachable member that a hash of the agent's
// name selects. All nodes send the owner their forecasts for busy agents; the owner adds them up
// and sends its decision. This file exchanges these statements, and planRound.plan in
// standaloneplan.go uses them.
//
// The invariant is that a node's rate stays within the bounds of the policy, whatever it receives,
// and that a decision ends unless its owner renews it. HearRates therefore checks only that the
// numbers are valid, and notes when they arrived. A plan ignores statements that are ratesLifetime
// old, takes a rate only from the node that it regards as the owner, and limits that rate to the
// bounds.
//
// Suppose that an agent has a static rate of 100 and a max_rate of 300, and its owner A decides
// 200. B uses 200, and A repeats the decision every 2 s. If A's statements stop, B returns to 100
// at its first plan 5 s after the last one. In a partition, two owners can at worst both decide
// 300.
//
// The mutex of agentSet also guards peers, totals and feedback.
type standaloneAgents struct {
	agentSet
	epoch         uint64
	lastStatement []byte
	sentAt        int64
	peers         map[uint64]*peerRates
	totals        StandaloneTotals
	feedback      map[string]*agentFeedback
}

// StandaloneTotals counts the agents without a pool, for metrics.
type StandaloneTotals struct {
	Agents, Raised, Lowered, Fallback int    // at the last tick
	Expired                           uint64 // decisions that were not renewed in time
}

// peerRates is the latest statement of a peer. A statement has the peer's forecasts, and the rates
// that it has decided as an owner. It travels in a register.
type peerRates struct {
	at     int64
	expect map[string]expectation
	rates  map[string]float64

	// hasReports is set if some expectation has reported calls in its Activity.
	hasReports bool
}

// ratesStatement is the value of the register with a node's forecasts for agents and its
// decisions.
type ratesStatement struct {
	Epoch  uint64        `json:"epoch"`
	Expect []expectation `json:"expect,omitempty"`
	Rates  []decision    `json:"rates,omitempty"`
}

// expectation is one node's forecast for an agent. Mean is the expected demand in a second, and
// Bound is its 95th percentile. Trust, from 0 to 1, is the weight that the forecast has in a plan.
type expectation struct {
	Agent []byte  `json:"agent"` // may be invalid UTF-8
	Mean  float64 `json:"mean"`
	Bound float64 `json:"bound"`
	Trust float64 `json:"trust"`
	// Activity is what callers have reported about the service that the agent calls, per second. It
	// is zero without such reports.
	Activity mlrefill.Activity `json:"activity,omitzero"`
}

type decision struct {
	Agent []byte  `json:"agent"`
	Rate  float64 `json:"rate"`
}

const (
	// maxRates limits the agents in a statement, to those with the highest demand.
	maxRates = 1024
	// ratesLifetime is the time for which a decision is valid without renewal.
	ratesLifetime = 5 * second
	// ratesRenewal is the interval at which unchanged decisions are renewed.
	ratesRenewal = 2 * second
	// rateHysteresis is the smallest change of a rate worth sending, as a fraction of the
	// static rate.
	rateHysteresis = 0.1
)

func (s *standaloneAgents) init() {
	s.peers = make(map[uint64]*peerRates)
	s.feedback = make(map[string]*agentFeedback)
}

// RatesName returns the name of the register with a node's rates.
func RatesName(node uint64) string { return strconv.FormatUint(node, 16) }

// HearRates records a node's statement about agents. It returns false if the register is invalid.
// The statement replaces the node's previous one as a whole, so it withdraws every decision that it
// omits. Epoch is not compared: the version of the register orders the statements.
func (c *Controller) HearRates(now int64, name string, value []byte) bool {
	node, err := strconv.ParseUint(name, 16, 64)
	if err != nil || node == 0 {
		return false
	}
	if node == c.opts.Self {
		return true
	}
	var r ratesStatement
	if json.Unmarshal(value, &r) != nil || len(r.Expect) > maxRates || len(r.Rates) > maxRates {
		return false
	}
	p := &peerRates{at: now, expect: make(map[string]expectation), rates: make(map[string]float64)}
	for _, e := range r.Expect {
		hasForecast := isValid(e.Mean) && isValid(e.Bound)
		hasTrust := e.Trust >= 0 && e.Trust <= 1
		if !hasForecast || !hasTrust || !e.Activity.Valid() {
			return false
		}
		p.hasReports = p.hasReports || e.Activity.Calls > 0
		p.expect[string(e.Agent)] = e
	}
	for _, d := range r.Rates {
		if !isValid(d.Rate) {
			return false
		}
		p.rates[string(d.Agent)] = d.Rate
	}
	s := &c.standalone
	s.mu.Lock()
	defer s.mu.Unlock()
	// The statement is valid, but dropped. The agents of that owner get their static rates here.
	if _, known := s.peers[node]; !known && len(s.peers) >= maxPeers {
		return true
	}
	s.peers[node] = p
	return true
}

// maxPeers limits the number of nodes whose statements are kept.
const maxPeers = 1024

func isValid(x float64) bool { return x >= 0 && x <= math.MaxFloat32 }

// tick plans the agents without a pool and appends the register to send. r.plan puts an agent's
// rate into effect on this node. It adds a busy agent to r.expect, and to r.decided if this node
// owns the agent and its rate differs from the static one.
func (s *standaloneAgents) tick(c *Controller, now int64, writes []Write) []Write {
	r := s.newRound(c, now)
	agents := s.retain(func(a *Agent) bool {
		// An agent leaves the set if its policy names a pool, even an unknown one, or if it has had
		// no recent request.
		if a.pool != nil || a.policy.Policy.Pool != "" {
			return false
		}
		o, active := a.forecast(now)
		if active {
			r.plan(a, o)
		}
		return active
	})
	r.totals.Agents = len(agents)
	s.mu.Lock()
	r.totals.Expired = s.totals.Expired
	s.totals = r.totals
	s.mu.Unlock()
	if r.members.count() == 1 {
		return writes
	}
	if value := s.statement(r.expect, r.decided, now); value != nil {
		writes = append(writes, Write{WriteRates, "", RatesName(c.opts.Self), value})
	}
	return writes
}

// statement returns the value of the register if it must be written, else nil. It keeps the
// maxRates highest forecasts and rates. For an agent whose decision is cut off, the other nodes use
// the static rate.
func (s *standaloneAgents) statement(expect []expectation, decided []decision, now int64) []byte {
	slices.SortFunc(expect, func(a, b expectation) int {
		return cmp.Or(cmp.Compare(b.Bound, a.Bound), bytes.Compare(a.Agent, b.Agent))
	})
	slices.SortFunc(decided, func(a, b decision) int {
		return cmp.Or(cmp.Compare(b.Rate, a.Rate), bytes.Compare(a.Agent, b.Agent))
	})
	r := ratesStatement{Expect: expect[:min(len(expect), maxRates)], Rates: decided[:min(len(decided), maxRates)]}
	same, err := json.Marshal(r)
	if err != nil {
		return nil
	}
	empty := len(r.Expect) == 0 && len(r.Rates) == 0
	// An empty statement is sent once, to withdraw the previous one: lastStatement is empty when
	// there is nothing to withdraw. An unchanged one is sent again after ratesRenewal, so that it
	// does not expire on the peers. same has the epoch 0, so that only the content is compared.
	if empty && len(s.lastStatement) == 0 || bytes.Equal(same, s.lastStatement) && now-s.sentAt < ratesRenewal {
		return nil
	}
	s.epoch++
	s.lastStatement, s.sentAt = same, now
	if empty {
		s.lastStatement = nil
	}
	r.Epoch = s.epoch
	value, err := json.Marshal(r)
	if err != nil {
		return nil
	}
	return value
}

// expire removes statements and feedback that are too old. It changes no decision's lifetime: a
// statement stays for peerSilence, 30 s, but a plan ignores it after ratesLifetime. Expired grows
// by one for each removed statement that had decisions.
func (s *standaloneAgents) expire(now int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for node, p := range s.peers {
		if now-p.at > peerSilence {
			delete(s.peers, node)
			if len(p.rates) > 0 {
				s.totals.Expired++
			}
		}
	}
	for name, f := range s.feedback {
		if now-f.lastReport > agentFeedbackLifetime {
			delete(s.feedback, name)
		}
	}
}
