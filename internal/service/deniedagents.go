package service

import (
	"cmp"
	"maps"
	"slices"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/episode"
	"github.com/openclaw/clawd/internal/cluster/traffic"
	"github.com/openclaw/clawd/internal/service/decide"
	"github.com/openclaw/clawd/ratelimit"
)

// The history of traffic has no names of agents. The list of the most denied ones comes from the
// episodes, so it forgets an agent when they do.

// maxDeniedOfNode bounds the agents in the answer of one node. It is far more than a caller gets,
// because an agent whose denials are spread over many nodes may have a low rank on each.
const maxDeniedOfNode = 1000

// nodeDenied has the agents that one node has denied most.
type nodeDenied struct {
	Agents []deniedAgent `json:"agents,omitempty"`
	IsCut  bool          `json:"cut,omitempty"`   // there are further agents
	Since  int64         `json:"since,omitempty"` // unix ms; set if earlier denials of the query may be missing
	// Causes counts the denials of all agents, also of those beyond the cut.
	Causes map[string]uint64 `json:"causes,omitempty"`
}

type deniedAgent struct {
	Name        []byte `json:"name"` // It need not be UTF-8.
	Count       uint64 `json:"count"`
	IsEstimated bool   `json:"estimated,omitempty"`
	// limitCause is that of the largest part of the denials, which has the size Largest.
	limitCause
	Largest uint64 `json:"largest"`

	cutLists int // lists with IsCut that have the agent
}

// deniedSums adds up denials by agent.
type deniedSums map[string]*deniedAgent

func (sums deniedSums) add(part deniedAgent) {
	sum := sums[string(part.Name)]
	if sum == nil {
		sum = &deniedAgent{Name: part.Name}
		sums[string(part.Name)] = sum
	}
	sum.Count += part.Count
	sum.IsEstimated = sum.IsEstimated || part.IsEstimated
	sum.cutLists += part.cutLists
	if part.Largest > sum.Largest {
		sum.limitCause, sum.Largest = part.limitCause, part.Largest
	}
}

func (sums deniedSums) ranked() []*deniedAgent {
	return slices.SortedFunc(maps.Values(sums), func(a, b *deniedAgent) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), slices.Compare(a.Name, b.Name))
	})
}

func (s *Service) deniedAgents(q *traffic.Query) (own nodeDenied) {
	from, to := q.From*1000, q.To*1000
	oldest := s.Now().Wall - s.denialsAge().Milliseconds()
	if since := max(oldest, s.Telemetry.Episodes.LostUntil(q.Tenant, nil)); since > from {
		own.Since = since
	}
	own.Causes = make(map[string]uint64)
	sums := make(deniedSums)
	for _, e := range s.keptEpisodes(q.Tenant, "", max(from, oldest)) {
		count, isExact := e.CountWithin(from, to)
		if count > 0 && e.Cause != episode.CauseExpired && s.isSelected(q, &e) {
			own.Causes[e.Cause] += count
			sums.add(deniedAgent{Name: []byte(e.Agent), Count: count, IsEstimated: !isExact, limitCause: limitCause{e.Limit, e.Cause}, Largest: count})
		}
	}
	ranked := sums.ranked()
	own.IsCut = len(ranked) > maxDeniedOfNode
	for _, a := range ranked[:min(len(ranked), maxDeniedOfNode)] {
		own.Agents = append(own.Agents, *a)
	}
	return own
}

// isSelected reports whether an episode belongs to the policy or the pool of a query. An episode that
// an earlier release has saved lacks its series, so the present policy of its agent decides.
func (s *Service) isSelected(q *traffic.Query, e *episode.Episode) bool {
	switch {
	case q.Kind == 0 && q.Pool == "":
		return true
	case e.Series.Kind != 0:
		return q.Selects(&traffic.Series{Kind: traffic.Kind(e.Series.Kind), Name: e.Series.Name, Pool: e.Series.Pool})
	case e.Policy == ratelimit.SourceInline:
		return q.Selects(&traffic.Series{Kind: traffic.Inline})
	case slices.Contains(decide.InlineParts[:], e.Policy):
		return q.Selects(&traffic.Series{Kind: traffic.Inline, Name: e.Limit})
	}
	return q.Selects(new(s.SeriesOf(e.Tenant, e.Agent)))
}

// deniedByCause adds up the causes of all nodes.
func deniedByCause(answers []*nodeTraffic) map[string]uint64 {
	sums := make(map[string]uint64)
	for _, answer := range answers {
		for cause, count := range answer.Denied.Causes {
			sums[cause] += count
		}
	}
	return sums
}

// mostDenied joins the lists of all nodes.
func mostDenied(answers []*nodeTraffic, count int) (list []wire.DeniedAgent, since wire.Time) {
	sums := make(deniedSums)
	var cutLists int
	for _, answer := range answers {
		since = max(since, wire.Time(answer.Denied.Since))
		if answer.Denied.IsCut {
			cutLists++
		}
		for _, a := range answer.Denied.Agents {
			if answer.Denied.IsCut {
				a.cutLists = 1
			}
			sums.add(a)
		}
	}
	ranked := sums.ranked()
	list = []wire.DeniedAgent{}
	for _, a := range ranked[:min(len(ranked), count)] {
		mayLackANode := a.cutLists < cutLists
		list = append(list, wire.DeniedAgent{
			Agent: string(a.Name), Denied: a.Count, Estimated: a.IsEstimated || mayLackANode, Limit: a.Limit, Cause: a.Cause,
		})
	}
	return list, since
}
