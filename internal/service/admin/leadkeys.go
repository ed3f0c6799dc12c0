package admin

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/internal/format/shell"
)

// A lead may have kept the keys that the lead has made for others. A change that separates the two
// people names these keys.

// leadWith returns the lead who has the key with an ID, or "".
func (s *Admin) leadWith(id string) string {
	if k, found := s.node.Guard.Key(id); found && k.Scope.Leads != "" {
		return k.Scope.Agents
	}
	return ""
}

// leadBehind returns the lead who has made a key, or "". The keys of release 0.6.0 lack ByLead.
func (s *Admin) leadBehind(k *access.Key) string { return cmp.Or(k.ByLead, s.leadWith(k.By)) }

// keysMadeBy names the keys that leaving leads have made for people who stay.
func (s *Admin) keysMadeBy(tenant string, leavers []string) []wire.Effect {
	if len(leavers) == 0 {
		return nil
	}
	return s.keysOfLeads(tenant, func(lead, holder string) bool {
		return slices.Contains(leavers, lead) && !slices.Contains(leavers, holder)
	})
}

// keysOfMovers names the keys whose lead or holder a change moves to another team.
func (s *Admin) keysOfMovers(before *policy.Set, tenant string, put []wire.Policy) []wire.Effect {
	movesTo := make(map[string]string)
	for i := range put {
		if old, _, found := before.Policy(tenant, put[i].Name); found && old.Parent != put[i].Parent {
			movesTo[old.Name] = put[i].Parent
		}
	}
	if len(movesTo) == 0 {
		return nil
	}
	return s.keysOfLeads(tenant, func(lead, holder string) bool { return movesTo[lead] != movesTo[holder] })
}

func (s *Admin) keysOfLeads(tenant string, separates func(lead, holder string) bool) (effects []wire.Effect) {
	for holder, keys := range s.liveKeys(tenant) {
		for _, k := range keys {
			if lead := s.leadBehind(&k); lead != "" && separates(lead, holder) {
				effects = append(effects, wire.Effect{Kind: wire.EffectKeyStays, Owner: holder, Text: fmt.Sprintf(
					"%s has made the key %s of %s, which stays valid. End it with: %s",
					lead, k.ID, holder, shell.Command("clawd team key --replace", holder))})
			}
		}
	}
	slices.SortFunc(effects, func(a, b wire.Effect) int { return cmp.Compare(a.Text, b.Text) })
	return effects
}
