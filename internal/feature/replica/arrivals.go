package replica

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/policy"
)

// To apply one policy or one key takes time in proportion to all of them, and an import writes thousands. So those that follow each
// other in a page are applied together. They cannot wait for the end of the page, because its later rows need their policies.

// arrivals are the registers of policies and keys that are stored, and not in force yet.
type arrivals struct {
	policies []policy.Change
	keys     []Setting
	together bool
	followed map[string]bool // the registers of the present page whose next entry is in the same space
}

// Together keeps the policies and keys that tx stores from taking effect until apply is called.
func (cfg *Config) Together(tx commit.Tx) (apply func()) {
	cfg.arrivals.together = true
	return func() {
		cfg.arrivals.together = false
		cfg.applyArrivals(tx)
	}
}

// arrived applies the arrivals, unless they can wait for others.
func (cfg *Config) arrived(tx commit.Tx, last crdt.RegisterKey) {
	moreFollow := cfg.arrivals.together || cfg.peers.Merging(tx) && cfg.arrivals.followed[last.Encode()]
	if !moreFollow {
		cfg.applyArrivals(tx)
	}
}

// applyArrivals begins with the policies, so that no key admits a caller without its budget.
func (cfg *Config) applyArrivals(tx commit.Tx) {
	due := cfg.arrivals
	cfg.arrivals.policies = nil
	cfg.arrivals.keys = nil
	if len(due.policies) > 0 {
		cfg.changePolicies(tx, due.policies...)
	}
	if len(due.keys) > 0 {
		cfg.changeKeys(tx, due.keys)
	}
}

// beforePage finds the registers that can wait for the next one. It refuses no page.
func (cfg *Config) beforePage(_ commit.Tx, entries []crdt.Entry) error {
	clear(cfg.arrivals.followed)
	for i := 1; i < len(entries); i++ {
		space := registerSpace(&entries[i])
		if (space == crdt.SpacePolicy || space == crdt.SpaceAPIKey) && registerSpace(&entries[i-1]) == space {
			cfg.arrivals.followed[entries[i-1].Key] = true
		}
	}
	return nil
}

// registerSpace returns 0 for an entry that is no register.
func registerSpace(e *crdt.Entry) byte {
	if e.Kind != crdt.KindRegister || e.Key == "" {
		return 0
	}
	return e.Key[0]
}

func (cfg *Config) afterPage(tx commit.Tx) {
	cfg.applyArrivals(tx)
	cfg.repairPolicies(tx)
}
