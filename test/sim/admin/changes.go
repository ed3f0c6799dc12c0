package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// There are few names, so that changes meet.
var (
	teamNames   = []string{"red", "green", "blue", "grey"}
	memberNames = []string{"ada", "bob", "cy"}
)

const (
	// soloAgent has keys with a budget of their own, and no team.
	soloAgent = "solo"
	// lateTeam has spent money without a budget, and lateMember calls no more.
	lateTeam, lateMember = "late", "lee"
	model                = "small"
)

// found creates the first teams and members on all nodes.
func (w *world) found() {
	m := w.Machines[0]
	w.setTeam(m, lateTeam, wire.TeamSettings{})
	w.setMember(m, lateTeam, lateMember, wire.MemberSettings{})
	w.bill(m, lateMember)
	for _, plan := range append([]string{freePlan}, paidPlans...) {
		w.putPlan(m, plan)
	}
	for _, team := range teamNames[:2] {
		w.setTeam(m, team, wire.TeamSettings{Budget: w.someBudget()})
	}
	for _, member := range memberNames[:w.Rand.IntN(3)] {
		w.setMember(m, pick(w, teamNames[:2]...), member, wire.MemberSettings{NewKey: true})
	}
	w.exchange()
	w.exchange()
}

func (w *world) someBudget() *string { return new(fmt.Sprintf("%d/month", 1000+w.Rand.IntN(9000))) }

// someLimits returns a budget, a list of models, both, or their removal.
func (w *world) someLimits() (budget *string, models *[]string) {
	switch w.Rand.IntN(7) {
	case 0, 1, 2:
		return w.someBudget(), nil
	case 3:
		return nil, w.someModels()
	case 4:
		return w.someBudget(), w.someModels()
	case 5:
		return new(""), nil
	}
	return nil, &[]string{}
}

func (w *world) someModels() *[]string {
	return &[]string{model, fmt.Sprint("other-", w.Rand.IntN(1000))}
}

func limitFields(budget *string, models *[]string) map[string]string {
	sets := make(map[string]string)
	if budget != nil {
		sets[fieldBudget] = *budget
	}
	if models != nil {
		sets[fieldModels] = strings.Join(*models, ",")
	}
	return sets
}

// shown returns a policy as a machine has it.
func shown(m *machine, name string) (p ratelimit.Policy, found bool) {
	p, _, found = m.Buckets.Policies().Policy(tenant, name)
	return p, found
}

func idOf(m *machine, name string) string {
	p, _ := shown(m, name)
	return p.GroupName()
}

// someTeam returns the name of a team that a machine has, or else of one that it lacks.
func (w *world) someTeam(m *machine) string {
	var names []string
	for _, p := range m.Buckets.Policies().Policies(tenant) {
		if p.Team && p.Name != lateTeam {
			names = append(names, p.Name)
		}
	}
	if len(names) == 0 {
		return teamNames[0]
	}
	return pick(w, names...)
}

// request makes a request at a later instant than all before, and reports whether the node has confirmed it.
func (w *world) request(m *machine, what string, send func(context.Context, api.ChangeCall) error) bool {
	w.Now += stepMS
	if !w.prepare(m) {
		w.Fail("%v cannot store a strict limit", m)
	}
	err := send(context.Background(), api.ChangeCall{Tenant: tenant, By: w.admin(m)})
	w.Logf("%v: %s: %v", m, what, err)
	refusals := []error{api.ErrConflict, api.ErrNotFound, ratelimit.ErrInvalidPolicy}
	if !slices.ContainsFunc(refusals, func(kind error) bool { return errors.Is(err, kind) }) {
		w.Must(err)
	}
	return err == nil
}

// note enters a confirmed change into the books.
func (w *world) note(m *machine, id string, c *change) *subject {
	s := w.subject(id)
	c.receipt = w.receiptOf(m)
	for _, earlier := range s.changes {
		if !w.knows(m, earlier.receipt) {
			c.unseen = append(c.unseen, earlier)
			w.Seen["simultaneous changes"]++
		}
	}
	s.changes = append(s.changes, c)
	return s
}

func (w *world) setTeam(m *machine, name string, in wire.TeamSettings) {
	c := &change{sets: limitFields(in.Budget, in.Models)}
	_, found := shown(m, name)
	if in.Parent != nil {
		c.sets[fieldParent] = idOf(m, *in.Parent)
	}
	if !found {
		c.creates = in.RenamedFrom == "" || in.RenamedFrom == name
		c.sets[fieldName] = name
	}
	confirmed := w.request(m, fmt.Sprintf("put the team %s (%s): %v", name, in.RenamedFrom, c.sets), func(ctx context.Context, by api.ChangeCall) error {
		return second(w.services[m].Admin.PutTeam(ctx, by, name, in))
	})
	if confirmed {
		w.note(m, idOf(m, name), c).isTeam = true
	}
}

func second[T any](_ T, err error) error { return err }

func (w *world) putTeam(m *machine) {
	var in wire.TeamSettings
	in.Budget, in.Models = w.someLimits()
	w.setTeam(m, pick(w, pick(w, teamNames...), w.someTeam(m)), in)
}

func (w *world) renameTeam(m *machine) {
	w.setTeam(m, pick(w, teamNames...), wire.TeamSettings{RenamedFrom: w.someTeam(m)})
}

func (w *world) nestTeam(m *machine) {
	w.setTeam(m, w.someTeam(m), wire.TeamSettings{Parent: new(pick(w, "", w.someTeam(m), w.someTeam(m)))})
}

// replaceTeam puts the whole policy of a team, as clawd apply does.
func (w *world) replaceTeam(m *machine) {
	p, found := shown(m, w.someTeam(m))
	if !found {
		return
	}
	w.Must(p.SetBudgets(*w.someBudget()))
	c := &change{sets: limitFields(new(p.BudgetText()), &p.AllowedModels)}
	if p.Parent == "" {
		c.sets[fieldParent] = ""
	}
	confirmed := w.request(m, fmt.Sprintf("replace the team %s: %v", p.Name, c.sets), func(ctx context.Context, by api.ChangeCall) error {
		return second(w.services[m].Admin.Change(ctx, by, wire.Change{Put: []wire.Policy{p}}))
	})
	if confirmed {
		w.note(m, p.GroupName(), c)
	}
}

func (w *world) deleteTeam(m *machine) { w.dropTeam(m, w.someTeam(m)) }

func (w *world) dropTeam(m *machine, name string) {
	id := idOf(m, name)
	confirmed := w.request(m, "delete the team "+name, func(ctx context.Context, by api.ChangeCall) error {
		return second(w.services[m].Admin.DeleteTeam(ctx, by, name))
	})
	if confirmed {
		w.note(m, id, &change{deletes: true})
	}
}

func (w *world) setMember(m *machine, team, name string, in wire.MemberSettings) {
	have, found := shown(m, name)
	c := &change{creates: !found, sets: limitFields(in.Budget, in.Models), restates: have.Parent == team}
	if !c.restates || len(c.sets) == 0 && !in.NewKey {
		c.sets[fieldParent] = idOf(m, team)
	}
	var out wire.Changed
	confirmed := w.request(m, fmt.Sprintf("put %s into %s: %v", name, team, c.sets), func(ctx context.Context, by api.ChangeCall) (err error) {
		out, err = w.services[m].Admin.PutMember(ctx, by, team, name, in)
		return err
	})
	if confirmed {
		w.note(m, name, c)
	}
	if out.Key != nil {
		w.noteKey(m, out.Key.ID, name)
	}
}

// putMember adds a member, or changes one within its team.
func (w *world) putMember(m *machine) {
	name, in := pick(w, memberNames...), wire.MemberSettings{NewKey: w.OneIn(2)}
	if !in.NewKey || w.OneIn(2) {
		in.Budget, in.Models = w.someLimits()
	}
	p, found := shown(m, name)
	if !found {
		p.Parent = w.someTeam(m)
	}
	w.setMember(m, p.Parent, name, in)
}

func (w *world) moveMember(m *machine) {
	w.setMember(m, w.someTeam(m), pick(w, memberNames...), wire.MemberSettings{})
}

func (w *world) removeMember(m *machine) { w.dropMember(m, pick(w, memberNames...)) }

func (w *world) dropMember(m *machine, name string) {
	p, _ := shown(m, name)
	confirmed := w.request(m, "remove "+name, func(ctx context.Context, by api.ChangeCall) error {
		return second(w.services[m].Admin.RemoveMember(ctx, by, p.Parent, name))
	})
	if !confirmed {
		return
	}
	w.note(m, name, &change{deletes: true})
	for _, k := range w.keys {
		if _, known := w.services[m].Guard.Key(k.id); known && k.agent == name {
			k.ended = true
		}
	}
}

// noteKey enters a new key into the books, with what its node gives it.
func (w *world) noteKey(m *machine, id, agent string) *key {
	p, _ := shown(m, agent)
	k := &key{id: id, agent: agent, member: p.Parent != "", budgeted: len(budgetsOf(m, agent)) > 0}
	w.keys = append(w.keys, k)
	w.Logf("%v has issued %+v", m, *k)
	return k
}

// budgetsOf returns the sizes of the budgets that apply to an agent on a machine.
func budgetsOf(m *machine, agent string) (sizes []int64) {
	c, _ := m.Buckets.Policies().Table(tenant).Lookup(agent)
	for _, rule := range c.Plan.Rules {
		if rule.Budget != nil {
			sizes = append(sizes, rule.Size)
		}
	}
	return sizes
}

func (w *world) rotateKey(m *machine) {
	if len(w.keys) > 0 {
		w.rotate(m, pick(w, w.keys...))
	}
}

func (w *world) rotate(m *machine, old *key) {
	var fresh wire.APIKey
	confirmed := w.request(m, "rotate "+old.id, func(ctx context.Context, by api.ChangeCall) (err error) {
		fresh, err = w.services[m].Admin.RotateAPIKey(ctx, by.By, old.id, 0)
		return err
	})
	if confirmed {
		old.ended = true
		k := w.noteKey(m, fresh.ID, old.agent)
		k.budgeted = k.budgeted || old.budgeted
		k.member = k.member || old.member
	}
}

func (w *world) revokeKey(m *machine) {
	if len(w.keys) > 0 {
		w.revoke(m, pick(w, w.keys...))
	}
}

func (w *world) revoke(m *machine, k *key) {
	confirmed := w.request(m, "revoke "+k.id, func(ctx context.Context, by api.ChangeCall) error {
		return second(w.services[m].Admin.RevokeAPIKey(ctx, by.By, k.id))
	})
	k.ended = k.ended || confirmed
}

func (w *world) createBudgetKey(m *machine) {
	var issued wire.APIKey
	confirmed := w.request(m, "create a key with a budget", func(ctx context.Context, by api.ChangeCall) (err error) {
		issued, err = w.services[m].Admin.CreateAPIKey(ctx, by.By, wire.NewAPIKey{Role: string(access.Agent), Agents: soloAgent, Budget: *w.someBudget()})
		return err
	})
	if confirmed {
		w.noteKey(m, issued.ID, soloAgent)
	}
}

// deleteKeyPolicy revokes the keys of soloAgent that a machine knows, and deletes their policy.
func (w *world) deleteKeyPolicy(m *machine) {
	for _, k := range w.keys {
		if k.agent == soloAgent {
			w.revoke(m, k)
		}
	}
	w.request(m, "delete the policy of the keys", func(ctx context.Context, _ api.ChangeCall) error {
		return w.services[m].Admin.DeletePolicy(ctx, tenant, soloAgent, api.Condition{})
	})
}

// beginLateBudget sends the same request each time.
func (w *world) beginLateBudget(m *machine) {
	w.setTeam(m, lateTeam, wire.TeamSettings{Budget: new("1000/month")})
}

func (w *world) setPrice(m *machine) {
	w.Now += stepMS
	dollars := 1 + w.Rand.Int64N(3)
	p := wire.Price{Model: model, Currency: "USD", PerRequest: rating.Nano(dollars) * rating.Unit, EffectiveFrom: rating.UnixMS(w.Instant(m).Wall)}
	_, _, err := w.services[m].PutPrice(context.Background(), tenant, p)
	w.Logf("%v: a request costs $%d: %v", m, dollars, err)
	w.Must(err)
	w.prices = append(w.prices, price{w.receiptOf(m), dollars})
}

// call bills a call of a member that a machine knows.
func (w *world) call(m *machine) {
	name := pick(w, memberNames...)
	if _, found := shown(m, name); found {
		w.bill(m, name)
	}
}

func (w *world) bill(m *machine, name string) {
	w.Now += stepMS
	p, _ := shown(m, name)
	c := call{at: w.Now, member: w.subject(name), requests: 1 + w.Rand.Uint64N(5)}
	c.knewMoves = c.member.last(func(o *change) bool { return o.moves() && !w.knows(m, o.receipt) }) == nil
	c.knewTeam = w.subject(idOf(m, p.Parent)).last(func(o *change) bool { return !w.knows(m, o.receipt) }) == nil
	c.knewPrices = !slices.ContainsFunc(w.prices, func(p price) bool { return !w.knows(m, p.receipt) })
	event := rating.Event{EventID: fmt.Sprint("call-", len(w.calls)), Agent: name, Model: model, Consume: true}
	event.Requests = c.requests
	out := make([]api.UsageOutcome, 1)
	w.Must(w.services[m].RecordUsage(context.Background(), tenant, []rating.Event{event}, out))
	w.Must(out[0].Err)
	w.Flush(m)
	w.Logf("%v: %s of %s makes %d requests; knows the moves %v, the prices %v", m, name, p.Parent, c.requests, c.knewMoves, c.knewPrices)
	w.calls = append(w.calls, c)
}
