package edge

import (
	"slices"
	"sync"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/storage"
)

// configSpaces are the spaces of the registers that a decision under eventual limits reads, in ascending order.
var configSpaces = slices.Sorted(slices.Values([]byte{
	crdt.SpaceAgent, crdt.SpaceAPIKey, crdt.SpacePolicy, crdt.SpaceReset, crdt.SpaceStop, crdt.SpaceTenant, crdt.SpaceTopUp,
	crdt.SpaceAssignment, crdt.SpaceWaiver,
	crdt.SpacePrice, // for the currency
}))

// configKept is the least number of changes that a home keeps. An edge node that lacks an older one lists all configuration again.
const configKept = 1024

// configLog has the latest changes of the configuration that are on the disk of a home.
type configLog struct {
	mu      sync.Mutex
	dropped uint64 // changes before the first one
	changes []Setting
}

func (l *configLog) add(f *replication.Flush) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, reg := range f.Registers.Changed() {
		if slices.Contains(configSpaces, key[0]) {
			l.changes = append(l.changes, Setting{key, *reg})
		}
	}
	if excess := len(l.changes) - configKept; excess > configKept {
		l.changes, l.dropped = slices.Clone(l.changes[excess:]), l.dropped+uint64(excess)
	}
}

// fill adds the configuration after the cursor of an answer, and moves the cursor. Changes go first, so that a long listing delays no
// revocation. anew starts that listing.
func (l *configLog) fill(a *Answer, store *storage.Store, anew bool) error {
	room, c := configBytes, &a.Cursor
	add := func(s Setting) {
		a.Config, room = append(a.Config, s), room-len(s.Key)-len(s.Register.Value)-64
	}
	l.mu.Lock()
	last := l.dropped + uint64(len(l.changes))
	if anew || c.Config < l.dropped || c.Config > last {
		c.Config, c.Scan = last, string(configSpaces[:1])
	}
	for ; c.Config < last && room > 0; c.Config++ {
		add(l.changes[c.Config-l.dropped])
	}
	l.mu.Unlock()

	from := c.Scan
	c.Scan = ""
	for _, space := range configSpaces {
		if from == "" || space < from[0] || c.Scan != "" {
			continue
		}
		err := store.Registers(string(space), from, func(key string, reg crdt.Register) bool {
			add(Setting{key, reg})
			if room <= 0 {
				c.Scan = key
			}
			return room > 0
		})
		if err != nil {
			return err
		}
	}
	a.More = a.More || c.Config < last || c.Scan != ""
	return nil
}
