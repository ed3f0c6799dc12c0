package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
)

// This file turns the entries of a change into the objects to restore, and says what stays.

// LoggedChange is what the logs of all nodes have of one request ID.
type LoggedChange struct {
	// Entries are ordered from the oldest to the newest.
	Entries []wire.AuditEntry
	// Silent has the nodes that did not answer.
	Silent []string
}

// read returns the objects of a change by their kinds. An object that several entries have changed
// occurs once, with its first and its last value.
func (u *undo) read(logged *LoggedChange) (map[string][]wire.AuditObject, error) {
	entries, err := u.ownEntries(logged)
	if err != nil {
		return nil, err
	}
	net := newNetChange()
	for i := range entries {
		e := &entries[i]
		if err := checkComplete(e); err != nil {
			return nil, err
		}
		if at, err := time.Parse(time.RFC3339Nano, e.At); err == nil {
			u.endedAt = max(u.endedAt, at.UnixMilli())
		}
		u.stays(remedyFor(e))
		for _, o := range e.ChangedObjects() {
			net.add(o)
		}
	}
	if len(logged.Silent) > 0 {
		u.stays(fmt.Sprintf("The logs of these nodes are missing, because they do not answer: %s. "+
			"If they have made a part of the change, repeat the undo when they are back.", strings.Join(logged.Silent, ", ")))
	}
	return net.objects, nil
}

// ownEntries returns the entries of the caller's tenant. An administrator also reads the entries of
// other tenants, but cannot change their objects.
func (u *undo) ownEntries(logged *LoggedChange) ([]wire.AuditEntry, error) {
	isForeign := func(e wire.AuditEntry) bool { return cmp.Or(e.Tenant, api.DefaultTenant) != u.call.Tenant }
	own := slices.DeleteFunc(slices.Clone(logged.Entries), isForeign)
	switch {
	case len(own) > 0:
		return own, nil
	case len(logged.Entries) > 0:
		return nil, fmt.Errorf("%w: the change belongs to the tenant %q: undo it with a key of that tenant", api.ErrForbidden, logged.Entries[0].Tenant)
	case len(logged.Silent) > 0:
		return nil, fmt.Errorf("%w: no node that answers has logged the request %q: repeat the undo when these nodes are back: %s",
			api.ErrUnavailable, u.request, strings.Join(logged.Silent, ", "))
	}
	return nil, fmt.Errorf("%w: the audit log has no request %q: take the ID from the column \"request\" of clawd audit", api.ErrNotFound, u.request)
}

const byHand = "set the earlier values by hand, with clawd apply or from a backup"

// checkComplete refuses an entry that lacks some of its objects. Restoring only the others could give
// a state that has never existed.
func checkComplete(e *wire.AuditEntry) error {
	isMasked := func(o wire.AuditObject) bool { return o.Masked }
	switch {
	case e.ObjectsOmitted > 0:
		return fmt.Errorf("%w: the change was larger than the %d MiB that the audit log keeps, or newer entries have displaced it: %s",
			api.ErrConflict, wire.MaxUndoBytes>>20, byHand)
	case slices.ContainsFunc(e.ChangedObjects(), isMasked):
		return fmt.Errorf("%w: an object of the change contained an API key, which the audit log does not keep: %s", api.ErrConflict, byHand)
	case e.Objects == nil && e.Result == wire.AuditDone && changesObjects(e):
		return fmt.Errorf("%w: the entry has no earlier values, because release 0.9.0 or an older one has logged or copied it: %s", api.ErrConflict, byHand)
	}
	return nil
}

// changesObjects reports whether this release logs objects for the call of an entry.
func changesObjects(e *wire.AuditEntry) bool {
	_, route, _ := strings.Cut(e.Action, " ")
	if route == "/v1/changes" {
		return e.Detail != "reset" && e.Detail != "recount"
	}
	prefixes := []string{"/v1/policies/", "/v1/pools/", "/v1/prices/", "/v1/teams/", "/v1/lineup", "/v1/assignments", "/v1/agents/{agent}/policy"}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(route, prefix) })
}

const forgottenUsage = "Forgotten usage does not return. To count the bills of this period in budgets of money again, run clawd budget recount."

// remedies say what to do about the calls that undo cannot reverse, by their actions.
var remedies = map[string]string{
	"DELETE /v1/kv": "The audit log does not keep deleted keys. Start a separate node from a backup with clawd restore, " +
		"and copy the keys with clawd kv export and clawd kv import, as \"Undo a deletion\" in docs/operate/backups.md shows.",
	"DELETE /v1/agents/{agent}": "A deleted agent does not get its usage or its credit back. " +
		"The entry names any credit that the agent has lost: add it again with clawd budget top-up.",
	"POST /v1/agents/{agent}/reset":  forgottenUsage,
	"POST /v1/changes":               forgottenUsage,
	"DELETE /v1/keys/{id}":           "A revoked API key stays revoked. Create a new one with clawd key create, or with clawd team key for a member.",
	"POST /v1/keys":                  "Undo does not revoke the new API key. Revoke it with clawd key revoke.",
	"POST /v1/budgets/top-ups":       "Undo does not reverse a top-up. Subtract it with clawd budget top-up --take-back, or add it again.",
	"POST /v1/agents/{agent}/resume": "Undo does not begin a stop again. Begin it with clawd agents stop.",
	"POST /v1/agents/{agent}/stop":   "Undo does not end a stop. End it with clawd agents resume.",
	"POST /v1/enforcement/off":       "Undo does not turn enforcement on. Turn it on with clawd enforcement on.",
	"POST /v1/enforcement/on":        "Undo does not turn enforcement off again. Turn it off with clawd enforcement off.",
}

// remedyFor returns what undo cannot reverse of an entry, or "".
func remedyFor(e *wire.AuditEntry) string {
	switch {
	case e.ChangesKeys:
		return "The change has also issued or revoked API keys. A revoked key stays revoked: give its member a new one with clawd team key. " +
			"A new key of a member who stays remains valid: end it with clawd key revoke."
	case e.Result == wire.AuditRefused, changesObjects(e):
		return ""
	case remedies[e.Action] != "" && e.Detail != "recount":
		return remedies[e.Action]
	case e.Objects != nil:
		return ""
	}
	return fmt.Sprintf("Undo reverses changes of policies, pools, prices, teams and assignments, and not %s.", e.Action)
}

// stays tells the caller once about a part of the change that is not reversed.
func (u *undo) stays(text string) {
	e := wire.Effect{Kind: wire.EffectNotUndone, Text: text}
	if text != "" && !slices.Contains(u.out.Effects, e) {
		u.out.Effects = append(u.out.Effects, e)
	}
}

// nothingToUndo returns the error for a change of which no part can be reversed.
func (u *undo) nothingToUndo() error {
	if len(u.out.Effects) == 0 {
		return fmt.Errorf("%w: the request %q has changed nothing: clawd audit shows what each request has changed", api.ErrConflict, u.request)
	}
	var texts []string
	for _, e := range u.out.Effects[:min(len(u.out.Effects), 3)] {
		texts = append(texts, e.Text)
	}
	return fmt.Errorf("%w: nothing was undone. %s", api.ErrConflict, strings.Join(texts, " "))
}
