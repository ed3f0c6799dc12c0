package api

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/format/keyfile"
	"github.com/openclaw/clawd/internal/format/wirejson"
	"github.com/openclaw/clawd/ratelimit"
)

// Teams shows policies and API keys as teams with members, and says what a change of policies does in money. Writes return after the
// change is on disk. Their errors are ErrInvalid, ErrForbidden, ErrNotFound, ErrConflict and ErrUnavailable.
type Teams interface {
	// ListTeams returns the teams by name, without their members.
	ListTeams(ctx context.Context, p Page) (teams []wire.Team, more bool, err error)
	// BrokenReferences returns the first 100 members and keys that simultaneous changes have left without their limits, by name.
	BrokenReferences(tenant string) []wire.BrokenReference
	// WithoutBudget returns the members that no budget limits, if other members have one.
	WithoutBudget(tenant string) []string
	// TeamLedBy returns the name of a lead's team. Errors: ErrForbidden.
	TeamLedBy(lead *access.Caller) (string, error)
	// Team returns a team with its members. Errors: ErrNotFound.
	Team(ctx context.Context, tenant, name string) (wire.Team, error)
	// PutTeam creates, changes or renames a team.
	PutTeam(ctx context.Context, c ChangeCall, team string, in wire.TeamSettings) (wire.Changed, error)
	// DeleteTeam deletes a team that has no members.
	DeleteTeam(ctx context.Context, c ChangeCall, team string) (wire.Changed, error)
	// PutMember adds a member to a team, moves it there, or changes it.
	PutMember(ctx context.Context, c ChangeCall, team, member string, in wire.MemberSettings) (wire.Changed, error)
	// RemoveMember revokes the keys of a member, and deletes its policy.
	RemoveMember(ctx context.Context, c ChangeCall, team, member string) (wire.Changed, error)
	// ApplyLineup changes many members as a whole. An error about one entry is a *FieldError with its position, such as members[3].
	ApplyLineup(ctx context.Context, c ChangeCall, in wire.Lineup) (wire.Changed, error)
	// Change makes a validated change as a whole.
	Change(ctx context.Context, c ChangeCall, in wire.Change) (wire.Changed, error)
}

// ChangeCall says who asks for a change, and how.
type ChangeCall struct {
	Tenant string
	By     *access.Caller
	// DryRun returns the effects and the errors of the change, and changes nothing.
	DryRun bool
	// Patience, unless it is 0, bounds the time in which a dry run reads usage; see wire.PreferBriefEffects.
	Patience time.Duration
	// Condition is about the policy of the team or the member. It can only ask whether that policy exists.
	Condition Condition
}

// teams serves /v1/teams, /v1/lineup, /v1/changes and /v1/effects.
type teams struct {
	Teams
	billing Billing
	sidecar wire.Sidecar
}

func (t teams) routes(keeper OnceKeeper) []route {
	putMember := once(keeper, maxJSONBody, t.putMember)
	return []route{
		{http.MethodGet, "/v1/teams", needs(access.Read).orLead().atGateway(), synced, t.list},
		{http.MethodGet, "/v1/teams/{team}", needs(access.Read).orLead().atGateway(), synced, t.get},
		{http.MethodPut, "/v1/teams/{team}", needs(access.Manage).atGateway(), synced, t.put},
		{http.MethodDelete, "/v1/teams/{team}", needs(access.Manage).atGateway(), synced, t.delete},
		{http.MethodPut, "/v1/teams/{team}/members/{member}", needs(access.Manage).orLead().atGateway(), synced, putMember},
		{http.MethodDelete, "/v1/teams/{team}/members/{member}", needs(access.Manage).atGateway(), synced, t.removeMember},
		{http.MethodPost, "/v1/lineup", needs(access.Manage).orLead().atGateway(), synced, once(keeper, maxBatchBody, t.lineup)},
		{http.MethodPost, "/v1/changes", needs(access.Manage), synced, t.change(false)},
		{http.MethodPost, "/v1/effects", needs(access.Read), synced, t.change(true)},
	}
}

// list answers GET /v1/teams.
func (t teams) list(w http.ResponseWriter, r *http.Request) error {
	if callerOf(w).IsLead() {
		return t.listForLead(w, r)
	}
	list, next, err := namedPage(w, r, t.ListTeams, func(one *wire.Team) string { return one.Name })
	return respond(w, http.StatusOK, wire.TeamList{
		Teams: list, Next: next, BrokenReferences: t.BrokenReferences(tenantOf(w)), WithoutBudget: t.WithoutBudget(tenantOf(w)),
	}, err)
}

// listForLead lists the one team that a lead can see.
func (t teams) listForLead(w http.ResponseWriter, r *http.Request) error {
	read := func(ctx context.Context, p Page) ([]wire.Team, bool, error) {
		name, err := t.TeamLedBy(callerOf(w))
		if err != nil || name <= p.After || !strings.HasPrefix(name, p.Prefix) {
			return nil, false, err
		}
		team, err := t.Team(ctx, p.Tenant, name)
		team.Members = nil
		return []wire.Team{team}, false, err
	}
	list, _, err := namedPage(w, r, read, func(one *wire.Team) string { return one.Name })
	return respond(w, http.StatusOK, wire.TeamList{Teams: list}, err)
}

// permitTeam hides all other teams from a lead.
func (t teams) permitTeam(c *access.Caller, name string) error {
	if !c.IsLead() {
		return nil
	}
	own, err := t.TeamLedBy(c)
	if err == nil && name != own {
		return fmt.Errorf("%w: this key shows only the team %q", ErrNotFound, own)
	}
	return err
}

// get answers GET /v1/teams/{team}.
func (t teams) get(w http.ResponseWriter, r *http.Request) error {
	name, err := pathName(r, "team", MaxNameBytes)
	if err != nil {
		return err
	}
	if _, err := query(r); err != nil {
		return err
	}
	if err := t.permitTeam(callerOf(w), name); err != nil {
		return err
	}
	team, err := t.Team(r.Context(), tenantOf(w), name)
	return respond(w, http.StatusOK, team, err)
}

// changeCall reads what all changes of teams and members have: the caller and ?dry_run.
func changeCall(w http.ResponseWriter, r *http.Request) (ChangeCall, error) {
	c := ChangeCall{Tenant: tenantOf(w), By: callerOf(w)}
	q, err := query(r, "dry_run")
	if err != nil {
		return c, err
	}
	c.DryRun, err = queryFlag(q, "dry_run")
	if c.DryRun {
		auditDryRun(w)
	}
	return c, err
}

// teamCall is changeCall with the team and the condition.
func teamCall(w http.ResponseWriter, r *http.Request) (c ChangeCall, team string, err error) {
	if team, err = pathName(r, "team", MaxNameBytes); err != nil {
		return c, "", err
	}
	if c, err = changeCall(w, r); err != nil {
		return c, "", err
	}
	c.Condition, err = condition(r.Header)
	return c, team, err
}

// memberCall is teamCall for a member.
func memberCall(w http.ResponseWriter, r *http.Request) (c ChangeCall, team, member string, err error) {
	if c, team, err = teamCall(w, r); err != nil {
		return c, "", "", err
	}
	if !c.DryRun {
		auditAs(w, "", "team "+team)
	}
	member, err = pathName(r, "member", MaxNameBytes)
	return c, team, member, err
}

// respond answers a change. New keys come with the address at which they work.
func (t teams) respond(w http.ResponseWriter, r *http.Request, done wire.Changed, err error) error {
	if err != nil {
		return err
	}
	auditChanged(w, &done)
	done.Effects = orEmpty(done.Effects)
	keys := done.NewKeys()
	if len(keys) > 0 {
		w.Header().Set("Cache-Control", noStore)
		done.Sidecar = t.sidecar
	}
	if len(keys) == 1 {
		key := keyfile.Key{Member: keys[0].Name, Secret: keys[0].Key, Lead: keys[0].Lead}
		done.KeyFile = keyfile.Text(key, keyfile.Sidecar(t.sidecar), calledURL(r))
	}
	writeJSON(w, http.StatusOK, done)
	return nil
}

// calledURL returns where the caller has reached the node. The console states that, also behind a proxy that ends TLS.
func calledURL(r *http.Request) *url.URL {
	if origin, err := url.Parse(r.Header.Get("Origin")); err == nil && origin.Host != "" {
		return origin
	}
	if r.TLS != nil {
		return &url.URL{Scheme: "https", Host: r.Host}
	}
	return &url.URL{Scheme: "http", Host: r.Host}
}

// put answers PUT /v1/teams/{team}.
func (t teams) put(w http.ResponseWriter, r *http.Request) error {
	c, team, err := teamCall(w, r)
	if err != nil {
		return err
	}
	in, err := readObject[wire.TeamSettings](w, r)
	if err != nil {
		return err
	}
	if err := checkPrefix("renamed_from", in.RenamedFrom, MaxNameBytes); err != nil {
		return err
	}
	done, err := t.PutTeam(r.Context(), c, team, in)
	return t.respond(w, r, done, err)
}

// delete answers DELETE /v1/teams/{team}.
func (t teams) delete(w http.ResponseWriter, r *http.Request) error {
	c, team, err := teamCall(w, r)
	if err != nil {
		return err
	}
	done, err := t.DeleteTeam(r.Context(), c, team)
	return t.respond(w, r, done, err)
}

// putMember answers PUT /v1/teams/{team}/members/{member}.
func (t teams) putMember(w http.ResponseWriter, r *http.Request) error {
	c, team, member, err := memberCall(w, r)
	if err != nil {
		return err
	}
	in, err := readObject[wire.MemberSettings](w, r)
	if err != nil {
		return err
	}
	done, err := t.PutMember(r.Context(), c, team, member, in)
	return t.respond(w, r, done, err)
}

// removeMember answers DELETE /v1/teams/{team}/members/{member}.
func (t teams) removeMember(w http.ResponseWriter, r *http.Request) error {
	c, team, member, err := memberCall(w, r)
	if err != nil {
		return err
	}
	done, err := t.RemoveMember(r.Context(), c, team, member)
	return t.respond(w, r, done, err)
}

// change answers POST /v1/changes, or with dryRun POST /v1/effects.
func (t teams) change(dryRun bool) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		raw, err := readRequest[json.RawMessage](w, r, maxBatchBody)
		if err != nil {
			return err
		}
		in, err := readChange(raw)
		if err != nil {
			return err
		}
		switch {
		case changesPrices(&in) && !dryRun:
			return Invalid("prices", "are only for POST /v1/effects: publish each price with PUT /v1/prices/{model}")
		case in.Recount:
			auditAs(w, "", "recount")
		case in.Reset != nil:
			auditAs(w, in.Reset.Owner, "reset")
		default:
			auditAs(w, changedNames(&in), fmt.Sprintf("%d renamed, %d put, %d deleted", len(in.Rename), len(in.Put), len(in.Delete)))
		}
		t.billing.CompletePrices(tenantOf(w), &in)
		call := ChangeCall{Tenant: tenantOf(w), By: callerOf(w), DryRun: dryRun}
		if dryRun && prefers(r.Header, wire.PreferBriefEffects) {
			call.Patience = effectsTimeout
		}
		done, err := t.Change(r.Context(), call, in)
		return t.respond(w, r, done, err)
	}
}

// changedNames returns as many names of a change as an entry of the audit log has room for.
func changedNames(in *wire.Change) (names string) {
	add := func(name string) {
		if names == "" {
			names = name
		} else if len(names) <= maxAuditText {
			names += ", " + name
		}
	}
	for from := range in.Rename {
		add(from)
	}
	for i := range in.Put {
		add(in.Put[i].Name)
	}
	for _, name := range in.Delete {
		add(name)
	}
	return names
}

// readChange decodes and validates a change.
func readChange(raw []byte) (in wire.Change, err error) {
	var body struct {
		wire.Change
		CountUsage bool `json:"count_usage"` // The command of 0.11.0 sends it.
	}
	if err := decodeJSON(raw, &body); err != nil {
		return in, err
	}
	in = body.Change
	if in.Recount && (changesPrices(&in) || in.Reset != nil || len(in.Rename)+len(in.Put)+len(in.Delete) > 0) {
		return in, Invalid("recount", "goes with no other change: send two requests")
	}
	if changesPrices(&in) {
		return in, checkPrices(&in)
	}
	if in.Reset != nil {
		return in, checkReset(&in)
	}
	var texts struct{ Put []json.RawMessage }
	if err := wirejson.Unmarshal(raw, &texts); err != nil {
		return in, err
	}
	for i := range in.Put {
		p := &in.Put[i]
		err := cmp.Or(checkName("name", p.Name, MaxNameBytes), checkNoSecret("policy", string(texts.Put[i])), readCapacities(texts.Put[i], p))
		if err = cmp.Or(err, p.Validate()); err != nil {
			return in, within(fmt.Sprintf("put[%d]", i), err)
		}
	}
	for from, to := range in.Rename {
		if err := cmp.Or(checkName("rename", from, MaxNameBytes), checkName("rename", to, MaxNameBytes), checkNoSecret("rename", to)); err != nil {
			return in, err
		}
	}
	for i, name := range in.Delete {
		if err := checkName(fmt.Sprintf("delete[%d]", i), name, MaxNameBytes); err != nil {
			return in, err
		}
	}
	return in, nil
}

func checkReset(in *wire.Change) error {
	switch scope := in.Reset.Scope; {
	case len(in.Rename)+len(in.Put)+len(in.Delete) > 0:
		return Invalid("reset", "does not go with a change of policies: send two requests")
	case scope != "" && scope != ratelimit.ScopeAgent && scope != ratelimit.ScopeGroup:
		return Invalid("reset.scope", "must be agent or group")
	case in.Reset.Deletes && (scope != ratelimit.ScopeAgent || in.Reset.Teams):
		return Invalid("reset.deletes", "needs the scope agent, and does not go with teams")
	}
	return cmp.Or(checkName("reset.owner", in.Reset.Owner, MaxNameBytes), checkNoSecret("reset.owner", in.Reset.Owner))
}

func changesPrices(in *wire.Change) bool { return len(in.Prices)+len(in.CorrectedPrices) > 0 }

func checkPrices(in *wire.Change) error {
	if in.Reset != nil || len(in.Rename)+len(in.Put)+len(in.Delete) > 0 {
		return Invalid("prices", "do not go with a change of policies or a reset: send two requests")
	}
	for i := range in.Prices {
		p := &in.Prices[i]
		p.Corrections = nil // as in PUT /v1/prices/{model}
		if err := p.Validate(); err != nil {
			return within(fmt.Sprintf("prices[%d]", i), err)
		}
	}
	return nil
}
