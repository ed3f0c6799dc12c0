package directory

import (
	"maps"
	"slices"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/storage"
)

// This file finds the agents that have recently consumed something. No index has them, so
// ActiveAgents scans the buckets of a tenant, and reads the time of each row. The rows also show
// the calls at other nodes. The scan reads only the name prefixes that the patterns can match, such
// as "bot-" for "bot-*".

// These bound the time and the memory of one search for active agents.
const (
	maxScannedCells = 100_000
	maxActive       = 10_000
	maxScans        = 8 // More patterns share one scan of the whole tenant.
)

// Active is an agent that has recently consumed something, on any node.
type Active struct {
	Agent string
	// Rows has the recent rows of the agent's rates, by the keys of those limits. The key "" is the
	// agent's own bucket, which counts all its tokens.
	Rows map[string][]Row
}

// Row is what one run has consumed.
type Row = storage.Slot

// ActiveAgents returns the agents that have consumed since a time in unix ms, ordered by name. It
// returns at least those that match one of the patterns, unless complete is false.
func (d *Directory) ActiveAgents(tenant string, patterns []string, since int64) (list []*Active, complete bool, err error) {
	search := activeSearch{Directory: d, since: since, found: make(map[string]*Active), complete: true}
	for _, prefix := range scanPrefixes(patterns) {
		if err := search.scan(tenant + "\x00" + prefix); err != nil {
			return nil, false, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(search.found)) {
		list = append(list, search.found[name])
	}
	return list, search.complete, nil
}

// scanPrefixes returns the sorted name prefixes that some patterns can match. No prefix begins with
// another one, so that no name is scanned twice.
func scanPrefixes(patterns []string) (prefixes []string) {
	all := make([]string, len(patterns))
	for i, pattern := range patterns {
		all[i] = literalPrefix(pattern)
	}
	slices.Sort(all)
	for _, prefix := range all {
		if len(prefixes) == 0 || !strings.HasPrefix(prefix, prefixes[len(prefixes)-1]) {
			prefixes = append(prefixes, prefix)
		}
	}
	if len(prefixes) > maxScans {
		return []string{""}
	}
	return prefixes
}

type activeSearch struct {
	*Directory
	since    int64
	scanned  int
	found    map[string]*Active
	complete bool
}

// scan reads memory first, because a flush moves cells, the states of buckets, from there to the
// disk. An agent with unsaved consumption counts as active whatever s.since is, but gets rows only
// from the disk.
func (s *activeSearch) scan(start string) error {
	s.buckets.Cells.Unsaved(crdt.KindBucket, start, func(key string, total crdt.Total) {
		if total != (crdt.Total{}) {
			s.agentOf(key)
		}
	})
	return s.store.Cells(crdt.KindBucket, start, "", func(key string, cell *storage.Cell) bool {
		s.scanned++
		if s.scanned > maxScannedCells {
			s.complete = false
			return false
		}
		for _, slot := range cell.Slots {
			if slot.Row.TS >= s.since {
				s.addRow(key, slot)
			}
		}
		return true
	})
}

// agentOf returns nil for a bucket of no agent, and if there is no room for another agent.
func (s *activeSearch) agentOf(key string) *Active {
	name, ok := s.listed(key, "")
	switch {
	case !ok:
		return nil
	case s.found[name] != nil:
	case len(s.found) == maxActive:
		s.complete = false
	default:
		name = strings.Clone(name)
		s.found[name] = &Active{Agent: name, Rows: make(map[string][]Row)}
	}
	return s.found[name]
}

func (s *activeSearch) addRow(key string, slot storage.Slot) {
	agent := s.agentOf(key)
	k, err := crdt.ParseBucketKey(key)
	// Every bucket of an agent makes it active, but Rows has only its rate limits. It omits
	// budgets, whose keys have the unit of a period, limits that a caller has sent along (Inline),
	// consumption beyond an exhausted limit (Excess), and the limits of single sessions.
	isBudget := k.Limit.Unit != 0
	isOther := k.Inline != "" || k.Limit.Excess || k.Limit.Scope == crdt.ScopeSession
	isOwnRate := err == nil && !isBudget && !isOther
	if agent != nil && isOwnRate {
		name := strings.Clone(k.Limit.Name)
		agent.Rows[name] = append(agent.Rows[name], slot)
	}
}
