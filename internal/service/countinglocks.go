package service

import (
	"slices"

	"github.com/openclaw/clawd/internal/cluster/membership"
)

// allDecideCountingLocks implements kvstore.Node.AllDecideCountingLocks.
func (p *Process) allDecideCountingLocks() bool {
	isEarlier := func(m membership.Member) bool {
		return m.Presence == membership.Alive && m.Revision < membership.RevisionCountingLocks
	}
	return p.Others == nil || !slices.ContainsFunc(p.Others(), isEarlier)
}
