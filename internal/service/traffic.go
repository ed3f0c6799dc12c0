package service

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/traffic"
	"github.com/openclaw/clawd/ratelimit"
)

// Each node has only the history of the calls that it has decided. This file asks all nodes, and adds up their answers.

const (
	// trafficTimeout is how long a query waits for the other nodes, which may have to read a month from the disk.
	trafficTimeout = 5 * time.Second
	// maxTrafficRows bounds the policies in the answer of one node.
	maxTrafficRows = 4096
	// usualSteps is the most steps of a query that states no step: about one for each pixel of a phone's chart.
	usualSteps = 200
)

var (
	trafficKinds = map[traffic.Kind]string{
		traffic.Policy: wire.TrafficOfPolicy, traffic.Inline: wire.TrafficOfInline, traffic.Other: wire.TrafficOfOthers,
	}
	usualStepLengths = []time.Duration{time.Minute, 10 * time.Minute, time.Hour, 4 * time.Hour}
)

// nodeTraffic is the answer of one node.
type nodeTraffic struct {
	Node string `json:"node"`
	traffic.Answer
	Denied nodeDenied `json:"denied"`
	Edges  []string   `json:"edges,omitempty"`
}

// AnswerTraffic writes what a peer asks for.
func (s *Service) AnswerTraffic(query []byte, w io.Writer) error {
	var q traffic.Query
	if err := json.Unmarshal(query, &q); err != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	own, err := s.ownTraffic(&q)
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(own)
}

func (s *Service) ownTraffic(q *traffic.Query) (*nodeTraffic, error) {
	answer, err := s.Telemetry.Traffic.Query(q)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	answer.KeepRows(maxTrafficRows)
	return &nodeTraffic{Node: s.Name(), Answer: *answer, Denied: s.deniedAgents(q), Edges: s.edgeNames()}, nil
}

// Traffic implements api.TrafficHistory.
func (s *Service) Traffic(ctx context.Context, asked *api.TrafficQuery) (wire.Traffic, error) {
	q, err := trafficQueryOf(asked, time.UnixMilli(s.Now().Wall))
	if err != nil {
		return wire.Traffic{}, err
	}
	own, err := s.ownTraffic(q)
	if err != nil {
		return wire.Traffic{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, trafficTimeout)
	defer cancel()
	others, unanswered := askOthers[nodeTraffic](ctx, s, s.AskTraffic, q)
	all := append(others, own)
	for _, other := range others {
		own.Merge(&other.Answer)
	}
	own.KeepRows(asked.Policies)

	out := trafficOf(q, &own.Answer)
	out.Agents, out.AgentsSince = mostDenied(all, asked.Agents)
	out.Causes = deniedByCause(all)
	out.Missing = s.missingNodes(q, all, unanswered)
	return out, nil
}

// trafficQueryOf cuts a query to the time that nodes keep, and widens it to whole steps.
func trafficQueryOf(asked *api.TrafficQuery, now time.Time) (*traffic.Query, error) {
	from, to := asked.From, asked.To
	if to.IsZero() || to.After(now) {
		to = now.Add(time.Second) // so that the step which has just begun is included
	}
	if from.IsZero() {
		from = to.Add(-asked.Last)
	}
	if !from.Before(to) {
		return nil, api.Invalid("from", "must be in the past, and before to")
	}
	oldest := now.Add(-traffic.SumsAge)
	if !to.After(oldest) {
		return nil, api.Invalid("to", "must be within the last 30 days, because nodes keep no older calls")
	}
	if from.Before(oldest) {
		from = oldest
	}
	step, err := stepOf(asked.Step, to.Sub(from), now.Sub(from))
	if err != nil {
		return nil, err
	}
	seconds := int64(step / time.Second)
	q := &traffic.Query{
		Tenant: asked.Tenant, From: from.Unix() / seconds * seconds, To: (to.Unix() + seconds - 1) / seconds * seconds, Step: seconds,
		Name: asked.Name, Pool: asked.Pool,
	}
	switch asked.Kind {
	case wire.TrafficOfPolicy:
		q.Kind = traffic.Policy
	case wire.TrafficOfInline:
		q.Kind, q.Name = traffic.Inline, ratelimit.InlineName(asked.Name)
	}
	return q, nil
}

// stepOf checks the step that a caller has asked for, or chooses one. age is that of the query's start.
func stepOf(asked, length, age time.Duration) (time.Duration, error) {
	shortest := time.Minute
	if age > traffic.SlotsAge {
		shortest = time.Hour
	}
	switch {
	case asked == 0:
		fits := func(step time.Duration) bool { return step >= shortest && length <= usualSteps*step }
		return usualStepLengths[slices.IndexFunc(usualStepLengths, fits)], nil // The last one fits 30 days.
	case asked > traffic.SumsAge:
		return 0, api.Invalid("step", "must be at most 30d")
	case asked%shortest != 0:
		return 0, api.Invalid("step", "must be whole minutes, and whole hours for calls that are older than two days")
	}
	return asked, nil
}

func trafficOf(q *traffic.Query, a *traffic.Answer) wire.Traffic {
	out := wire.Traffic{
		From: wire.Time(q.From * 1000), To: wire.Time(q.To * 1000), StepSeconds: q.Step, Since: wire.Time(a.Since * 1000),
		Steps: []wire.TrafficStep{}, Policies: []wire.PolicyTraffic{},
	}
	var total traffic.Counts
	for i := range a.Steps {
		if start := q.From + int64(i)*q.Step; start+q.Step > a.Since {
			out.Steps = append(out.Steps, wire.TrafficStep{At: wire.Time(start * 1000), TrafficCounts: countsOf(a.Steps[i])})
			total.Add(&a.Steps[i])
		}
	}
	out.Total = countsOf(total)
	for _, r := range a.Rows {
		out.Policies = append(out.Policies, wire.PolicyTraffic{Kind: trafficKinds[r.Kind], Name: r.Name, TrafficCounts: countsOf(r.Counts)})
	}
	return out
}

func countsOf(c traffic.Counts) wire.TrafficCounts {
	c.GainedTokens = min(c.GainedTokens, c.AllowedTokens) // A node may notice a gain in the step after the call.
	return wire.TrafficCounts(c)
}

func (s *Service) missingNodes(q *traffic.Query, answers []*nodeTraffic, unanswered []string) []wire.MissingNode {
	missing := []wire.MissingNode{}
	for _, name := range unanswered {
		missing = append(missing, wire.MissingNode{Node: name, Reason: wire.MissingNoAnswer})
	}
	for _, a := range answers {
		if a.IsIncomplete {
			missing = append(missing, wire.MissingNode{Node: a.Node, Reason: wire.MissingIncomplete})
		}
		for _, name := range a.Edges {
			missing = append(missing, wire.MissingNode{Node: name, Reason: wire.MissingEdge})
		}
	}
	for _, m := range s.recordedMembers() {
		if m.Gone != "" && m.GoneAt > q.From*1000 {
			missing = append(missing, wire.MissingNode{Node: cmp.Or(m.Name, m.Node.String()), Reason: wire.MissingRemoved})
		}
	}
	slices.SortFunc(missing, func(a, b wire.MissingNode) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Reason, b.Reason))
	})
	return slices.Compact(missing)
}
