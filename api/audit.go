package api

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gorilla/mux"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// audited reports whether the audit log contains the calls of a route: changes of configuration, access and membership.
// Frequent calls (consume, usage, the store) would displace these from the bounded log, and metrics count them.
func (rt *route) audited() bool {
	if rt.method == http.MethodGet {
		return false
	}
	switch rt.grant.right {
	case access.Manage, access.Issue, access.Operate, access.Govern:
		return true
	}
	return false
}

// maxAuditText bounds the text from a request in an entry.
const maxAuditText = 256

// auditAs sets the target of an entry if the path does not contain it.
func auditAs(w http.ResponseWriter, target, detail string) {
	if rec := recorderOf(w); rec != nil {
		rec.target, rec.detail = target, detail
	}
}

// auditChanges adds lines about what a call has done beside changing objects; see NoteChanges.
func auditChanges(w http.ResponseWriter, lines ...string) {
	if rec := recorderOf(w); rec != nil {
		for _, line := range lines {
			rec.changes = append(rec.changes, plainText(line))
		}
	}
}

// auditChanged logs what a change of teams or members has done to keys and budgets.
func auditChanged(w http.ResponseWriter, done *wire.Changed) {
	auditEffects(w, done.Effects)
	for _, key := range done.NewKeys() {
		auditKeyChange(w, fmt.Sprintf("%s gets the API key %s.", key.Name, key.Prefix))
	}
}

// auditEffects logs the effects that no undo can reverse.
func auditEffects(w http.ResponseWriter, effects []wire.Effect) {
	for _, e := range effects {
		switch e.Kind {
		case wire.EffectRevokesKeys:
			auditKeyChange(w, e.Text)
		case wire.EffectForgets:
			auditChanges(w, e.Text)
		}
	}
}

func auditKeyChange(w http.ResponseWriter, line string) {
	if rec := recorderOf(w); rec != nil {
		rec.changesKeys = true
		auditChanges(w, line)
	}
}

// auditPrefixDeletion logs a call of the store that has deleted keys, although its route is not audited.
func auditPrefixDeletion(w http.ResponseWriter, prefix string, deleted int) {
	rec := recorderOf(w)
	if rec == nil || deleted == 0 {
		return
	}
	rec.target = prefix
	rec.deletedKeys = deleted
	auditChanges(w, deletedText(deleted)+" with the prefix "+prefix)
}

func deletedText(keys int) string {
	if keys == 1 {
		return "deleted 1 key"
	}
	return fmt.Sprintf("deleted %d keys", keys)
}

// auditDryRun keeps a call out of the log unless it fails, because a preview would look like a second change.
func auditDryRun(w http.ResponseWriter) {
	if rec := recorderOf(w); rec != nil {
		rec.dryRun = true
		rec.detail = "dry run"
	}
}

// audit logs a finished call. It skips unauthenticated callers, which could fill the log.
func (s *server) audit(rec *recorder, r *http.Request, rt *route) {
	isLogged := rt.audited() || rec.deletedKeys > 0
	isAnonymous := s.Gate != nil && rec.caller == nil
	if s.Audit == nil || !isLogged || isAnonymous {
		return
	}
	if rec.dryRun && rec.status == http.StatusOK {
		return
	}
	if rec.id == "" { // Only audited routes get an ID in advance.
		rec.id = s.RequestID()
	}
	e := wire.AuditEntry{
		At: s.date().UTC().Format(time.RFC3339Nano), Remote: r.RemoteAddr, Action: rt.method + " " + rt.template,
		Target: plainText(rec.target), Detail: plainText(rec.detail), Status: rec.status, Result: wire.AuditDone, RequestID: rec.id,
		ChangesKeys: rec.changesKeys, DeletedKeys: rec.deletedKeys,
	}
	if e.Target == "" {
		e.Target = plainText(pathTarget(r, rt.template))
	}
	noteCaller(&e, rec.caller)
	switch {
	case rec.status >= 500:
		e.Result = wire.AuditFailed
	case rec.status >= 400:
		e.Result = wire.AuditRefused
	}
	for _, part := range rec.auditEntries(e) {
		s.Audit(part)
	}
}

// noteCaller names a caller in an entry. c may be nil.
func noteCaller(e *wire.AuditEntry, c *access.Caller) {
	if c == nil {
		return
	}
	e.Role, e.Tenant = string(c.Role), c.Tenant.Name()
	if c.Key != "" {
		e.Key, e.KeyName = access.PrefixOf(c.Key), plainText(c.Name)
	}
}

// pathTarget returns the last path parameter.
func pathTarget(r *http.Request, template string) string {
	i, j := strings.LastIndexByte(template, '{'), strings.LastIndexByte(template, '}')
	if i < 0 || j < i {
		return ""
	}
	name, err := url.PathUnescape(mux.Vars(r)[template[i+1:j]])
	if err != nil {
		return ""
	}
	return name
}

// plainText makes text from a caller safe for logs and terminals.
func plainText(s string) string {
	if s = access.Mask(s); len(s) > maxAuditText {
		s = s[:maxAuditText] + "…"
	}
	return strings.Map(func(c rune) rune {
		if c < 0x20 || c == 0x7f || c == utf8.RuneError {
			return '?'
		}
		return c
	}, s)
}

// auditLog serves /v1/audit.
type auditLog struct{ AccessControl }

func (a auditLog) routes() []route {
	return []route{{http.MethodGet, "/v1/audit", needs(access.Inspect), forwarded | whileLoading, a.list}}
}

// list answers GET /v1/audit.
func (a auditLog) list(w http.ResponseWriter, r *http.Request) error {
	q, err := query(r, "before", "cursor", "limit", "request", "search", "result")
	if err != nil {
		return err
	}
	before, err := queryInt(q, "before", maxIncrement, 0)
	if err != nil {
		return err
	}
	limit, err := queryInt(q, "limit", maxPage, defaultPage)
	if err != nil {
		return err
	}
	filter, err := auditFilter(q)
	if err != nil {
		return err
	}
	if cursor := q.Get("cursor"); cursor != "" {
		if before != 0 {
			return Invalid("before", "is for the log of one node, and does not go with cursor")
		}
		page, err := a.ClusterAudit(r.Context(), callerOf(w), filter, cursor, int(limit))
		page.Entries = orEmpty(page.Entries)
		return respond(w, http.StatusOK, page, err)
	}
	page, more, err := a.AuditEntries(r.Context(), callerOf(w), filter, uint64(before), int(limit))
	if err != nil {
		return err
	}
	page.Entries = orEmpty(page.Entries)
	if more {
		page.Next = strconv.FormatUint(page.Entries[len(page.Entries)-1].Seq, 10)
	}
	writeJSON(w, http.StatusOK, page)
	return nil
}

func auditFilter(q url.Values) (wire.AuditFilter, error) {
	f := wire.AuditFilter{Request: q.Get("request"), Search: q.Get("search"), Result: q.Get("result")}
	if !slices.Contains([]string{"", wire.AuditDone, wire.AuditRefused, wire.AuditFailed}, f.Result) {
		return f, Invalid("result", "must be done, refused or failed")
	}
	return f, cmp.Or(checkPrefix("request", f.Request, MaxNameBytes), checkPrefix("search", f.Search, maxAuditText))
}
