package resp

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
)

// This file sends requests to their deciding nodes; placement.go says which ones.
//
// Each such request waits for a round trip and a disk, and many programs share one connection among
// all their users. So consecutive requests wait in a queue, and leave together. The invariant is
// that the requests in the queue name different keys, so that their order cannot matter, and that
// the queue is answered before any other command runs. For example, "GETDEL a, GETDEL b, GETDEL a,
// GET b" takes two rounds, and the GET follows both.

// Decider executes writes on the deciding nodes of their keys. A Store may implement it.
type Decider interface {
	// Decide executes writes of different keys, and returns when the results are on disk.
	Decide(ctx context.Context, tenant string, writes []api.DecidedWrite) []api.DecidedOutcome
}

// hasDeciders reports false on a node without peers, which decides everything itself.
func (s *Server) hasDeciders() bool {
	_, decides := s.Store.(Decider)
	return decides && s.Store.Clustered()
}

// The bounds of the requests that share their waits.
const (
	maxDecisions     = 128
	maxDecisionBytes = 4 * pipeBuffer
)

// decision is a request that waits to be sent to its deciding node.
type decision struct {
	request         // without commands for SET with NX
	put     api.Put // of SET with NX
	counts  bool    // the reply to the put is a number
}

// decisions is the queue of a connection.
type decisions struct {
	tenant string
	list   []decision
	keys   map[string]bool
	bytes  int
	start  int // of their replies in the output
}

// newKeySetting returns the options of a command that sets one key if that key is absent. Nodes of
// all releases can decide such a command.
func (c *conn) newKeySetting(key string, args [][]byte) (s setting, is bool) {
	switch name := alias(args[0]); {
	case name == "SETNX":
		return s, true
	case name != "SET" || len(args) == 3:
		return s, false
	}
	s, err := c.parseSetting("SET", setOptions, args[3:])
	_, counts := c.opensWindow(key, args[2], &s)
	ended := s.expiresAt != 0 && s.expiresAt <= c.millis()
	return s, err == nil && s.nx && !s.replies && !counts && !ended
}

// decideLater queues a command that needs its deciding node. It reports false for all others.
func (c *conn) decideLater(cmd *command, keys []string, args [][]byte) bool {
	if c.multi.open || !effectsOf(cmd, args).needDecider() {
		return false
	}
	s, setsNewKey := c.newKeySetting(keys[0], args)
	if !setsNewKey {
		r, needed := c.placeCommand(keys, args)
		if needed {
			c.queueDecision(decision{request: r})
		}
		return needed
	}
	if !c.server.hasDeciders() {
		return false
	}
	put := api.Put{Key: keys[0], Value: slices.Clone(args[2])}
	if s.expiresAt != 0 {
		put.TTL = time.Duration(max(s.expiresAt-c.millis(), 1)) * time.Millisecond
	}
	c.queueDecision(decision{request: request{keys: []string{put.Key}}, put: put, counts: alias(args[0]) == "SETNX"})
	return true
}

func (c *conn) queueDecision(d decision) {
	q := &c.decisions
	mayUseAnyKey := len(d.keys) == 0
	repeatsKey := slices.ContainsFunc(d.keys, func(key string) bool { return q.keys[key] })
	followsRefusal := q.start != len(c.out.b)
	isFull := len(q.list) == maxDecisions || q.bytes >= maxDecisionBytes
	if mayUseAnyKey || repeatsKey || followsRefusal || isFull {
		c.decideQueued()
	}
	if q.keys == nil {
		q.keys = make(map[string]bool)
	}
	for _, key := range d.keys {
		q.keys[key] = true
	}
	q.tenant = c.tenant
	q.start = len(c.out.b)
	q.list = append(q.list, d)
	q.bytes += len(d.commands.b) + len(d.put.Value)
	if mayUseAnyKey {
		c.decideQueued()
	}
}

// decideQueued answers the queued requests. Call it before any other command is executed.
func (c *conn) decideQueued() {
	if len(c.decisions.list) == 0 {
		return
	}
	q := c.decisions
	c.decisions = decisions{}
	laterRefusals := slices.Clone(c.out.b[q.start:])
	c.out.b = c.out.b[:q.start]
	if slices.ContainsFunc(q.list, func(d decision) bool { return d.isProgram() }) {
		c.awaitDisk() // a script may read keys that it does not name, so it needs all earlier writes
	}
	for i, outcome := range c.decideAll(q.tenant, q.list) {
		if d := &q.list[i]; d.isProgram() {
			c.replyToProgram(q.tenant, &d.request, outcome)
		} else {
			c.replyToPut(d.counts, outcome.Err)
		}
	}
	c.out.b = append(c.out.b, laterRefusals...)
}

// decideAll executes requests. Those that turn out to need a majority leave again, also together.
func (c *conn) decideAll(tenant string, list []decision) []api.DecidedOutcome {
	decider := c.server.Store.(Decider)
	replyBytes := pipeBuffer / len(list)
	writes := make([]api.DecidedWrite, len(list))
	for i := range list {
		if d := &list[i]; d.isProgram() {
			writes[i] = c.writeOf(&d.request, replyBytes)
		} else {
			writes[i] = api.DecidedWrite{Put: d.put, Replicas: replicasOfNewKey(d.put.Value)}
		}
	}
	outcomes := decider.Decide(c.server.ctx, tenant, writes)
	var places []int
	var again []api.DecidedWrite
	for i := range list {
		if !list[i].asLimiter {
			continue
		}
		if report, _, err := parseOutcome(outcomes[i]); err == nil && report.NeedsMajority {
			list[i].asLimiter = false
			places = append(places, i)
			again = append(again, c.writeOf(&list[i].request, replyBytes))
		}
	}
	if len(again) > 0 {
		for i, outcome := range decider.Decide(c.server.ctx, tenant, again) {
			outcomes[places[i]] = outcome
		}
	}
	return outcomes
}

func (c *conn) replyToPut(counts bool, err error) {
	switch {
	case err != nil && !errors.Is(err, api.ErrPrecondition):
		c.refuse(err)
	case counts:
		c.out.boolean(err == nil)
	case err == nil:
		c.out.ok()
	default:
		c.out.null()
	}
}

// replyToProgram passes on the reply of the deciding node.
//
// After a write, it is too late to refuse the reply for a lack of memory. So a request states how
// long its reply may be, and the deciding node undoes a request with a longer one. This node then
// takes the memory, and sends the request again.
func (c *conn) replyToProgram(tenant string, r *request, outcome api.DecidedOutcome) {
	report, reply, err := parseOutcome(outcome)
	room := 0
	for err == nil && (report.NeedsBytes > 0 || report.NeedsMajority) { // a repetition may write what the first run has not
		r.asLimiter = r.asLimiter && !report.NeedsMajority
		room = max(room, min(2*report.NeedsBytes, maxProgramBytes)) // the value may grow meanwhile
		if err = c.reserveReplyMemory(room); err == nil {
			writes := []api.DecidedWrite{c.writeOf(r, room)}
			report, reply, err = parseOutcome(c.server.Store.(Decider).Decide(c.server.ctx, tenant, writes)[0])
		}
	}
	if err != nil {
		c.refuse(err)
		return
	}
	c.out.b = append(c.out.b, reply...)
	c.became(report.Result)
	c.delay = max(c.delay, report.Delay)
	if report.Refusal != "" {
		c.server.Refusals.note(c, &refusalError{kind: report.Refusal, subject: report.Subject})
	}
	// The commands of the scripts have run, so an exhausted quota can refuse only the next request.
	_ = c.server.Gateway.AdmitMore(c.caller, report.Requests, c.now)
}
