package membership

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/serf/serf"

	"github.com/openclaw/clawd/internal/cluster/health"
)

// The compact formats store a metered call in half as many records, but release 0.9.0 would show
// too small a bill for them. So a new cluster writes them at once, and an upgraded one only after
// its operator has finished the upgrade. Each node stores that fact in the schema of its store,
// announces it in gossip, and adopts it from any peer that announces it.
//
// The invariant is that compact records never reach a node of 0.9.0:
//
//   - A node with the compact formats treats 0.9.0 as outdated.
//   - While a node of 0.9.0 is serving, nodes with different formats ignore each other.
//
// Suppose that b still runs 0.9.0 and c is upgraded, when a loses its disk. It has no --join, so it
// founds a new cluster, with the compact formats. Gossip then connects it with b and c. Without the
// second rule, c would adopt the formats and refuse b, in the middle of a rolling upgrade. With it,
// b and c go on together, and a reports that it waits for the upgrade of b.

// RevisionCompact is the first revision that reads the compact formats.
const RevisionCompact = 6

// outdates reports whether a node with these tags must refuse a process with a revision.
func (t Tags) outdates(revision int) bool {
	return IsOutdatedRevision(revision) || t.Compact && revision < RevisionCompact
}

// listsServingEarlierRelease reports whether a process of the previous release has data, and is alive.
func (m *Membership) listsServingEarlierRelease() bool {
	return slices.ContainsFunc(m.Serf.Members(), func(s serf.Member) bool {
		revision := revisionOf(s.Tags)
		isEarlier := revision < RevisionCompact && !IsOutdatedRevision(revision)
		return isEarlier && s.Status == serf.StatusAlive && s.Tags[tagPhase] != health.Joining.String()
	})
}

// IsCompact returns Tags.Compact of this node.
func (m *Membership) IsCompact() bool { return m.current().Compact }

// SetCompact sets Tags.Compact, which the next announcement sends.
func (m *Membership) SetCompact() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tags.Compact = true
}

// describeTooEarlyForFormats is DescribeOutdated for processes of the previous release.
func describeTooEarlyForFormats(names []string) error {
	return fmt.Errorf("an older release runs on %s, and it cannot read the formats of this node, whose cluster was founded by "+
		"a later release or has finished its upgrade", strings.Join(names, ", "))
}
