package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/format/shell"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// SuspensionLife is how long the right file can undo the import of a wrong one.
const SuspensionLife = 7 * 24 * time.Hour

// RemovalAfter returns the end of a suspension that began at a time in unix ms. 0 is none.
func RemovalAfter(suspendedAt int64) wire.Time {
	if suspendedAt == 0 {
		return 0
	}
	return wire.Time(suspendedAt + SuspensionLife.Milliseconds())
}

func (s *Admin) removalOf(tenant, agent string) wire.Time {
	return RemovalAfter(s.replica.Buckets.Stops.SuspendedAt(tenant, agent))
}

// uselessKeys warns of new keys for people who stay suspended.
func (s *Admin) uselessKeys(tenant string, keyed, resumed []string) (effects []wire.Effect) {
	for _, name := range keyed {
		if removal := s.removalOf(tenant, name); removal != 0 && !slices.Contains(resumed, name) {
			effects = append(effects, wire.Effect{Kind: wire.EffectNone, Owner: name, Text: fmt.Sprintf(
				"%s is suspended, so the new key calls no model, and is revoked at %s. End the suspension with: %s",
				name, translate.Time(int64(removal)), ResumeCommand(name))})
		}
	}
	return effects
}

// callingName returns the name under which a member calls.
func callingName(p *ratelimit.Policy) string { return cmp.Or(p.Match, p.Name) }

// suspensions are the agents that a lineup suspends and resumes.
type suspensions struct {
	named, absent, end []string
	edits              []wire.Edit
	changes            []api.ObjectChange // one for each edit
	kept               []wire.Effect      // about listed people whom an administrator has suspended
}

func (p *suspensions) begin() []string { return slices.Concat(p.named, p.absent) }

// suspension is how the audit log states that a person is suspended.
type suspension struct {
	// ByName reports that an administrator has named the person, so that no import ends the suspension.
	ByName bool `json:"by_name"`
}

// suspensionOf returns nil unless a stop includes a suspension.
func suspensionOf(stop control.Stop) *suspension {
	if stop.SuspendedAt == 0 {
		return nil
	}
	return &suspension{ByName: stop.ByName}
}

func (p *suspensions) record(edit wire.Edit, agent string, before, after *suspension) {
	p.edits = append(p.edits, edit)
	p.changes = append(p.changes, api.ObjectChange{Kind: wire.ObjectSuspension, Name: agent, Before: before, After: after, Text: edit.String()})
}

// planSuspensions needs the right to revoke the keys, because a suspension ends in that.
func (s *Admin) planSuspensions(plan *lineupPlan) (out suspensions, err error) {
	tenant, isImport := plan.call.Tenant, plan.in.Add || plan.in.Prune
	for _, p := range plan.set.Policies(tenant) {
		agent := callingName(&p)
		stop := s.replica.Buckets.Stops.Named(tenant, agent)
		isSuspended, isListed := stop.SuspendedAt != 0, isImport && plan.present[p.Name]
		begins := wire.Edit{Kind: wire.EditSuspended, Name: p.Name, Detail: "team " + p.Parent + "; removed in 7 days"}
		switch {
		case isListed && stop.ByName:
			out.kept = append(out.kept, effectf(wire.EffectNone, p.Name,
				"%s stays suspended, because an administrator has ordered that, and is removed at %s. End the suspension with: %s",
				p.Name, translate.Time(int64(RemovalAfter(stop.SuspendedAt))), ResumeCommand(agent)))
		case isListed && isSuspended:
			out.end = append(out.end, agent)
			out.record(wire.Edit{Kind: wire.EditResumed, Name: p.Name}, agent, suspensionOf(stop), nil)
		case plan.suspended[p.Name] && !stop.ByName:
			if isSuspended {
				begins.Detail = "team " + p.Parent + "; an import no longer ends the suspension"
			}
			out.named = append(out.named, agent)
			out.record(begins, agent, suspensionOf(stop), &suspension{ByName: true})
		case plan.prunes(&p) && !isSuspended:
			out.absent = append(out.absent, agent)
			out.record(begins, agent, nil, &suspension{})
		}
	}
	_, _, err = s.takeKeys(plan.call, s.liveKeys(tenant), out.begin())
	return out, err
}

// ResumeCommand returns the command that ends the stop of an agent.
func ResumeCommand(agent string) string { return shell.Command("clawd agents resume", agent) }

// withoutEndedStops removes the warnings that people stay denied whom the same lineup resumes.
func (s *Admin) withoutEndedStops(tenant string, effects []wire.Effect, resumed []string) []wire.Effect {
	return slices.DeleteFunc(effects, func(e wire.Effect) bool {
		stop := s.replica.Buckets.Stops.Named(tenant, e.Owner)
		return stop.IsOnlySuspension() && e == stillStopped(e.Owner, &stop) && slices.Contains(resumed, e.Owner)
	})
}

func (s *Admin) writeSuspensions(ctx context.Context, tenant string, p *suspensions) error {
	stops := s.replica.Buckets.Stops
	api.NoteChanges(ctx, p.changes...) // first, because an error may follow some of the writes
	if err := s.writeEach(ctx, tenant, p.named, stops.Suspend); err != nil {
		return err
	}
	if err := s.writeEach(ctx, tenant, p.absent, stops.SuspendAbsent); err != nil {
		return err
	}
	return s.writeEach(ctx, tenant, p.end, stops.EndAbsence)
}

// writeEach makes one write for each agent, and waits for all of them.
func (s *Admin) writeEach(ctx context.Context, tenant string, agents []string, write func(crdt.Instant, string, string) (commit.Wait, error)) error {
	if len(agents) == 0 {
		return nil
	}
	var all commit.Wait
	for _, agent := range agents {
		wait, err := write(s.node.Now(), tenant, agent)
		if err != nil {
			return translate.Error(err)
		}
		all = all.Join(wait)
	}
	return s.node.Durably(ctx, all, nil)
}

// suspendedAmong returns the suspended agents of some policies.
func (s *Admin) suspendedAmong(tenant string, names []string) (agents []string) {
	for _, name := range names {
		p, _, _ := s.replica.Buckets.Policies().Policy(tenant, name)
		if s.replica.Buckets.Stops.IsSuspended(tenant, callingName(&p)) {
			agents = append(agents, callingName(&p))
		}
	}
	return agents
}

// RemoveSuspended removes the people whose suspension is over, and revokes their keys.
func (s *Admin) RemoveSuspended(ctx context.Context) {
	set := s.replica.Buckets.Policies()
	for tenant, due := range s.replica.Buckets.Stops.SuspendedBefore(s.node.Now().Proven() - SuspensionLife.Milliseconds()) {
		removal := wire.Change{RevokeKeys: true}
		for _, p := range set.Policies(tenant) {
			if due[callingName(&p)] && p.Parent != "" && !set.Table(tenant).IsParent(p.Name) {
				removal.Delete = append(removal.Delete, p.Name)
			}
		}
		if len(removal.Delete) == 0 {
			continue
		}
		call := api.ChangeCall{Tenant: tenant, By: &access.Caller{Role: access.Admin}}
		// A member's balance must not keep its keys valid. It returns if the member is added again.
		if _, err := s.change(api.WithCreditTaken(ctx), call, removal, derivation{basis: set}); err != nil {
			s.node.Logger.Warn("cannot remove suspended people", "tenant", tenant, "error", err)
			continue
		}
		s.auditRemovals(set, tenant, removal.Delete)
	}
}

// auditRemovals logs each removal under a request ID of its own, so that each can be undone.
func (s *Admin) auditRemovals(before *policy.Set, tenant string, names []string) {
	for i, name := range names {
		removed, _, _ := before.Policy(tenant, name)
		change := api.ObjectChange{Kind: wire.ObjectPolicy, Name: name, Before: removed, State: loggedState(removed, replica.Rewrites{})}
		changes := []string{"removed " + name}
		for _, e := range s.keysMadeBy(tenant, []string{name}) {
			changes = append(changes, e.Text)
		}
		s.node.Audit(wire.AuditEntry{
			At: time.UnixMilli(s.node.Now().Wall).UTC().Format(time.RFC3339Nano), Tenant: tenant, Remote: s.node.Name(), Action: "end of suspension",
			Target: name, Status: http.StatusOK, Result: wire.AuditDone, Changes: strings.Join(changes, "\n"),
			RequestID: fmt.Sprintf("%v-%d-%d", s.node.ID, s.node.Now().Wall, i), Objects: &[]wire.AuditObject{change.Object()}, ChangesKeys: true,
		})
	}
}
