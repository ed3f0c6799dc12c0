package scenes

import (
	"cmp"
	"fmt"
	"slices"
)

const mostAgents = 64

// draw returns the small scene of a seed, widened by further nodes, agents, a shared quota or a
// cache. These have their own dice, so that a small scene that has found a fault stays the same.
func draw(seed uint64) *scene {
	s := drawSmall(seed)
	d := newDice(seed, 2)
	first := s.models[0]
	if d.chance(0.4) {
		s.splitBatches(oneOf(d, 8, 16, mostAgents))
	}
	if s.mechanism != upstreamPool {
		s.nodes = oneOf(d, 1, 3)
		return s
	}
	if first.headers != "" && d.chance(0.4) {
		first.cached = 1 - d.between(0.002, 0.3)
	}
	if first.quota != "" && d.chance(0.4) {
		s.shareQuota(d)
	}
	return s
}

// splitBatches divides the load of the first model's batches until the scene has at most this many agents.
func (s *scene) splitBatches(agents int) {
	batches := slices.DeleteFunc(slices.Clone(s.agents), func(a *agent) bool {
		return a.model != s.models[0] || a.isChat() || a.noCredit
	})
	most := 1 + max(agents-len(s.agents), 0)/len(batches)
	for _, a := range batches {
		parts := min(cmp.Or(a.workers, most), most)
		a.perSecond /= float64(parts)
		for left := parts; left > 1; left-- {
			part := *a
			part.number = len(s.agents)
			part.name = fmt.Sprint("batch", part.number)
			part.workers = a.workers / left
			a.workers -= part.workers
			s.agents = append(s.agents, &part)
		}
	}
}

// shareQuota moves the chats and some batches to another version of the first model.
func (s *scene) shareQuota(d dice) {
	first := s.models[0]
	version := *first
	version.name += "-new"
	version.sharesWith = first
	s.models = append(s.models, &version)
	for _, a := range s.agents[1:] {
		if a.model == first && (a.isChat() || d.chance(0.3)) {
			a.model = &version
		}
		if a.isChat() { // A long conversation needs more of the quota at once than a call of a batch.
			a.size *= 5
			a.pause *= 5
		}
	}
}

// account returns the model whose quota a model draws on.
func (m *model) account() *model { return cmp.Or(m.sharesWith, m) }
