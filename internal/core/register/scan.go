package register

import (
	"maps"
	"slices"
	"strings"

	"github.com/openclaw/clawd/crdt"
)

// Scan calls fn with each register whose key has a prefix, in the order of the keys. It includes
// tombstones, and the writes that wait for a flush. The value is valid only during the call.
func (s *Store) Scan(prefix string, fn func(key string, reg *crdt.Register)) error {
	// The buffer comes first, because a write that leaves it meanwhile is then on the disk.
	unsaved := make(map[string]crdt.Register)
	s.Unsaved(func(key string, reg *crdt.Register) {
		if strings.HasPrefix(key, prefix) {
			unsaved[key] = *reg
		}
	})
	waiting := slices.Sorted(maps.Keys(unsaved))
	err := s.node.Store.Registers(prefix, "", func(key string, reg crdt.Register) bool {
		for ; len(waiting) > 0 && waiting[0] <= key; waiting = waiting[1:] {
			fn(waiting[0], new(unsaved[waiting[0]]))
		}
		if _, isOutdated := unsaved[key]; !isOutdated {
			fn(key, &reg)
		}
		return true
	})
	if err != nil {
		return err
	}
	for _, key := range waiting {
		fn(key, new(unsaved[key]))
	}
	return nil
}
