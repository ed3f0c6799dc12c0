package admin

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/ratelimit"
)

// check examines the nodes after they have converged, and once more after a restart and the repairs.
func (w *world) check() {
	w.checkAgreement()
	m := pick(w, w.Machines...)
	if w.OneIn(2) {
		w.Crash(m)
		w.start(m)
		w.checkAgreement()
	}
	for _, id := range slices.Sorted(maps.Keys(w.subjects)) {
		w.checkSubject(m, w.subjects[id])
	}
	for _, agent := range append([]string{soloAgent}, memberNames...) {
		w.checkAgent(m, agent)
	}
	for _, name := range customerNames {
		w.checkCustomer(m, name)
	}
	w.checkStatement(m)
	w.checkUsage(m)
	w.repair(m)
}

func (w *world) checkAgreement() {
	first := w.Machines[0]
	digest, err := first.Peers.Digest(w.Instant(first))
	w.Must(err)
	for _, m := range w.Machines {
		a, b := first.Buckets.Policies(), m.Buckets.Policies()
		if !reflect.DeepEqual(a.Policies(tenant), b.Policies(tenant)) || !reflect.DeepEqual(a.Breaks(tenant), b.Breaks(tenant)) {
			w.fail("agreement", "%v has %+v, and %v has %+v", first, a.Policies(tenant), m, b.Policies(tenant))
		}
		other, err := m.Peers.Digest(w.Instant(m))
		w.Must(err)
		if b.NeedsRepair || !slices.Equal(digest.Buckets[:], other.Buckets[:]) {
			w.fail("agreement", "%v has more to write, or another digest than %v", m, first)
		}
	}
}

// policyOf returns the policy of a subject on a machine, or nil.
func policyOf(m *machine, id string) *ratelimit.Policy {
	policies := m.Buckets.Policies().Policies(tenant)
	if at := slices.IndexFunc(policies, func(p ratelimit.Policy) bool { return p.GroupName() == id }); at >= 0 {
		return &policies[at]
	}
	return nil
}

func (w *world) checkSubject(m *machine, s *subject) {
	p := policyOf(m, s.id)
	if s.exists() != (p != nil) {
		w.fail("change", "%s should exist: %v; %v has %+v", s.id, s.exists(), m, p)
	}
	if p == nil {
		return
	}
	for field, got := range map[string]string{fieldBudget: p.BudgetText(), fieldModels: strings.Join(p.AllowedModels, ",")} {
		if want, certain := s.value(field); certain && got != want {
			w.fail("change", "the %s of %s: expected %q, got %q", field, s.id, want, got)
		}
	}
	if want, certain := s.value(fieldName); s.isTeam && certain && p.Name != want {
		_, isTaken := shown(m, want)
		if !isTaken || !strings.HasPrefix(p.Name, want+"~") {
			w.fail("change", "the name of %s: expected %q, got %q", s.id, want, p.Name)
		}
		w.Seen["two teams with one name"]++
	}
	want, certain := s.value(fieldParent)
	got := idOf(m, p.Parent)
	isAsWanted := got == want && (want != "" || p.Parent == "")
	if certain && !isAsWanted && !w.standsIn(want, got, p.Parent) {
		w.fail("change", "the team of %s: expected %q, got %q with the name %q", s.id, want, got, p.Parent)
	}
}

// standsIn reports whether a parent may take the place of a team that was deleted: it is missing under a name of that team, or it is
// another team that has had such a name. That one may have been deleted in turn.
func (b *books) standsIn(team, parentID, parentName string) bool {
	name, _, _ := strings.Cut(parentName, "~")
	reached := []*subject{b.subject(team)}
	for i := 0; i < len(reached); i++ {
		s := reached[i]
		if i > 0 && s.id == parentID || parentID == "" && !s.exists() && s.hadName(name) {
			return true
		}
		for _, other := range b.subjects {
			sharesName := slices.ContainsFunc(teamNames, func(n string) bool { return s.hadName(n) && other.hadName(n) })
			if s.lastDeletion() != nil && sharesName && !slices.Contains(reached, other) {
				reached = append(reached, other)
			}
		}
	}
	return false
}

// chainOf follows the parents of an agent, whose fields checkSubject has compared. It returns the budgets, and whether a team is missing.
func (w *world) chainOf(m *machine, agent string) (budgets []int64, lacksTeam bool) {
	var seen []string
	for name := agent; name != "" && !slices.Contains(seen, name); {
		p, found := shown(m, name)
		if !found || len(seen) == ratelimit.MaxChain {
			return budgets, name != agent
		}
		if text := p.BudgetText(); text != "" {
			limits, err := ratelimit.ParseBudgets(text)
			w.Must(err)
			budgets = append(budgets, ratelimit.Money.Amount(limits[0].Capacity))
		}
		seen = append(seen, name)
		name = p.Parent
	}
	return budgets, false
}

func (w *world) checkAgent(m *machine, agent string) {
	budgets, mustDeny := w.chainOf(m, agent)
	if mustDeny {
		w.Seen["member without its team"]++
	}
	_, exists := shown(m, agent)
	for _, k := range w.keys {
		if k.agent != agent {
			continue
		}
		if have, known := w.services[m].Guard.Key(k.id); !known || have.Live(w.Instant(m).Wall) == k.ended {
			w.fail("change", "the key %+v is %+v", *k, have)
		}
		if !k.ended && (k.member && !exists || k.budgeted && len(budgets) == 0) {
			w.Seen["key without its member or budget"]++
			mustDeny = true
		}
	}
	q := ratelimit.Request{Tenant: tenant, Agent: agent}
	if len(budgets) > 0 && !mustDeny {
		q.Money = slices.Min(budgets) + 1
	}
	var out bucket.Outcome
	err := m.Buckets.Consume(w.Instant(m), &q, &out)
	isDenied := out.Decision.Policy == control.StoppedPolicy
	switch {
	case isDenied && !mustDeny:
		w.fail("denial", "%s is denied without a cause: %s", agent, out.Decision.Reason)
	case mustDeny && !isDenied, q.Money > 0 && err == nil && out.Decision.Allowed:
		w.fail("budget", "%s is not denied; its budgets are %v", agent, budgets)
	case !mustDeny && !slices.Equal(budgets, budgetsOf(m, agent)):
		w.fail("budget", "%s has the budgets %v instead of %v", agent, budgetsOf(m, agent), budgets)
	}
}

// repair runs the commands that a machine lists, until no agent is denied.
func (w *world) repair(m *machine) {
	const refuge = "refuge"
	for round := 0; m.Buckets.Policies().HasBreaks(); round++ {
		list := w.services[m].Admin.BrokenReferences(tenant)
		if round == 20 {
			w.fail("denial", "the commands do not repair %+v", list)
		}
		w.setTeam(m, refuge, wire.TeamSettings{Budget: w.someBudget()})
		switch words := strings.Fields(strings.ReplaceAll(list[0].Repair, "'", "")); words[2] {
		case "revoke":
			w.Must(second(w.services[m].Admin.RevokeAPIKey(context.Background(), w.admin(m), words[3])))
		case "move":
			w.setMember(m, refuge, words[3], wire.MemberSettings{})
		default:
			w.setTeam(m, words[3], wire.TeamSettings{Parent: new(refuge)})
		}
		w.Seen["repair"]++
	}
}
