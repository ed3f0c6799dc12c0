package service

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cluster/episode"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
)

// Each node knows only the calls that it has refused itself. This file asks all nodes, and adds up their answers.

const (
	// refusalsTimeout is how long an explanation or the status waits for the other nodes.
	refusalsTimeout = 2 * time.Second
	// These bound the answer of one node.
	maxDenyingLimits = 20
	maxNamedAgents   = 100
	maxEndedKeys     = 20
)

// refusalsQuery asks a node for the episodes of one agent, or without an agent for its recent refusals.
// Names of agents are bytes, because they need not be UTF-8.
type refusalsQuery struct {
	Tenant string `json:"tenant"`
	Agent  []byte `json:"agent,omitempty"`
	// Policies are those of the agent, for nodeRefusals.LostUntil.
	Policies []string `json:"policies,omitempty"`
}

// nodeRefusals is the answer of one node.
type nodeRefusals struct {
	Episodes  []agentEpisode `json:"episodes,omitempty"`
	LostUntil int64          `json:"lost_until,omitempty"` // unix ms; earlier episodes may have been displaced

	Calls     map[string]uint64 `json:"calls,omitempty"`
	Limits    []denyingLimit    `json:"limits,omitempty"`
	EndedKeys []wire.EndedKey   `json:"ended_keys,omitempty"`
}

// denyingLimit has the names of some denied agents, so that an agent that calls several nodes counts once.
type denyingLimit struct {
	wire.DenyingLimit
	Names []string `json:"names"`
}

// AnswerRefusals writes what a peer asks for.
func (s *Service) AnswerRefusals(query []byte, w io.Writer) error {
	var q refusalsQuery
	if err := json.Unmarshal(query, &q); err != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	return json.NewEncoder(w).Encode(s.ownRefusals(&q))
}

func (s *Service) ownRefusals(q *refusalsQuery) *nodeRefusals {
	if len(q.Agent) > 0 {
		return &nodeRefusals{Episodes: s.episodesOf(q.Tenant, string(q.Agent)), LostUntil: s.Telemetry.Episodes.LostUntil(q.Tenant, q.Policies)}
	}
	now := s.Now().Wall
	own := &nodeRefusals{Limits: denyingLimitsOf(s.keptEpisodes(q.Tenant, "", now-telemetry.RecentRefusals.Milliseconds()))}
	if s.Refusals != nil {
		own.Calls = s.Refusals.Recent()
	}
	for _, k := range s.Guard.EndedKeysInUse(now) {
		if k.Tenant == q.Tenant && len(own.EndedKeys) < maxEndedKeys {
			own.EndedKeys = append(own.EndedKeys, wire.EndedKey{
				ID: k.ID, Name: k.Name, Cause: access.RefusalNames[k.Cause], Calls: k.Calls, Since: wire.Time(k.First), Last: wire.Time(k.Last),
			})
		}
	}
	return own
}

type limitCause struct {
	Limit string `json:"limit,omitempty"`
	Cause string `json:"cause"`
}

func denyingLimitsOf(episodes []episode.Episode) []denyingLimit {
	byLimit := make(map[limitCause]*denyingLimit)
	type agentUnder struct {
		limitCause
		agent string
	}
	isCounted := make(map[agentUnder]bool) // An agent has an episode for each policy that it has had.
	for i := range episodes {
		e := &episodes[i]
		if e.Cause == episode.CauseExpired {
			continue
		}
		l := byLimit[limitCause{e.Limit, e.Cause}]
		if l == nil {
			l = &denyingLimit{DenyingLimit: wire.DenyingLimit{Limit: e.Limit, Cause: e.Cause, Example: e.Agent, Since: wire.Time(e.First)}}
			byLimit[limitCause{e.Limit, e.Cause}] = l
		}
		l.Since, l.Last = min(l.Since, wire.Time(e.First)), max(l.Last, wire.Time(e.Last))
		denied := agentUnder{limitCause{e.Limit, e.Cause}, e.Agent}
		if isCounted[denied] {
			continue
		}
		isCounted[denied] = true
		l.Agents++
		if len(l.Names) < maxNamedAgents {
			l.Names = append(l.Names, e.Agent)
		}
	}
	return withMostAgents(byLimit)
}

func withMostAgents(byLimit map[limitCause]*denyingLimit) (list []denyingLimit) {
	for _, l := range byLimit {
		list = append(list, *l)
	}
	slices.SortFunc(list, func(a, b denyingLimit) int {
		return cmp.Or(cmp.Compare(b.Agents, a.Agents), cmp.Compare(a.Limit, b.Limit), cmp.Compare(a.Cause, b.Cause))
	})
	return list[:min(len(list), maxDenyingLimits)]
}

// RecentRefusals implements api.Enforcement.
func (s *Service) RecentRefusals(ctx context.Context, tenant string, withCalls bool) (wire.Refusals, error) {
	answers, unanswered := s.askForRefusals(ctx, &refusalsQuery{Tenant: tenant})
	out := wire.Refusals{Limits: mergeDenyingLimits(answers), EndedKeys: mergeEndedKeys(answers), Unanswered: unanswered}
	if withCalls {
		out.Calls = make(map[string]uint64)
		for _, a := range answers {
			for cause, count := range a.Calls {
				out.Calls[cause] += count
			}
		}
	}
	return out, nil
}

func mergeDenyingLimits(answers []*nodeRefusals) []wire.DenyingLimit {
	byLimit := make(map[limitCause]*denyingLimit)
	for _, a := range answers {
		for _, l := range a.Limits {
			sum := byLimit[limitCause{l.Limit, l.Cause}]
			if sum == nil {
				byLimit[limitCause{l.Limit, l.Cause}] = &l
				continue
			}
			sum.Names = slices.Compact(slices.Sorted(slices.Values(append(sum.Names, l.Names...))))
			sum.Agents = max(sum.Agents, l.Agents, len(sum.Names))
			sum.Since, sum.Last = min(sum.Since, l.Since), max(sum.Last, l.Last)
		}
	}
	list := []wire.DenyingLimit{}
	for _, l := range withMostAgents(byLimit) {
		list = append(list, l.DenyingLimit)
	}
	return list
}

func mergeEndedKeys(answers []*nodeRefusals) []wire.EndedKey {
	byID := make(map[string]wire.EndedKey)
	for _, a := range answers {
		for _, k := range a.EndedKeys {
			if other, found := byID[k.ID]; found {
				k.Calls += other.Calls
				k.Since, k.Last = min(k.Since, other.Since), max(k.Last, other.Last)
			}
			byID[k.ID] = k
		}
	}
	list := slices.AppendSeq([]wire.EndedKey{}, maps.Values(byID))
	slices.SortFunc(list, func(a, b wire.EndedKey) int { return cmp.Or(cmp.Compare(b.Calls, a.Calls), cmp.Compare(a.ID, b.ID)) })
	return list
}

// askForRefusals returns the answers of this node and of the others, and the names of those that gave
// none. An edge node never answers, because it accepts no connections from its peers.
func (s *Service) askForRefusals(ctx context.Context, q *refusalsQuery) (answers []*nodeRefusals, unanswered []string) {
	ctx, cancel := context.WithTimeout(ctx, refusalsTimeout)
	defer cancel()
	answers, unanswered = askOthers[nodeRefusals](ctx, s, s.AskRefusals, q)
	unanswered = append(unanswered, s.edgeNames()...)
	slices.Sort(unanswered)
	return slices.Insert(answers, 0, s.ownRefusals(q)), slices.Compact(unanswered)
}
