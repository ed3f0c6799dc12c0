package api

import (
	"fmt"
	"net/http"
	"net/url"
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
	if rec, ok := w.(*recorder); ok {
		rec.target, rec.detail = target, detail
	}
}

// maxAuditChanges bounds the bytes of the changes in an entry. Further entries have the rest.
const maxAuditChanges = 16 << 10

// auditChanges sets what a call has changed.
func auditChanges(w http.ResponseWriter, lines ...string) {
	rec, ok := w.(*recorder)
	if !ok {
		return
	}
	var text strings.Builder
	rec.changes = nil
	for i, line := range lines {
		text.WriteString(plainText(line) + "\n")
		if text.Len() > maxAuditChanges || i == len(lines)-1 {
			rec.changes = append(rec.changes, strings.TrimSpace(text.String()))
			text.Reset()
		}
	}
}

// auditChanged is auditChanges for a change of teams or members.
func auditChanged(w http.ResponseWriter, done *wire.Changed) {
	var lines []string
	for _, e := range done.Edits {
		lines = append(lines, e.String())
	}
	for _, e := range done.Effects {
		if e.Kind == wire.EffectRevokesKeys || e.Kind == wire.EffectForgets {
			lines = append(lines, e.Text)
		}
	}
	for _, key := range done.NewKeys() {
		lines = append(lines, fmt.Sprintf("%s gets the API key %s.", key.Name, key.Prefix))
	}
	auditChanges(w, lines...)
}

// auditDryRun keeps a call out of the log unless it fails, because a preview would look like a second change.
func auditDryRun(w http.ResponseWriter) {
	if rec, ok := w.(*recorder); ok {
		rec.dryRun = true
		rec.detail = "dry run"
	}
}

// audit logs a finished call. It skips unauthenticated callers, which could fill the log.
func (s *server) audit(rec *recorder, r *http.Request, rt *route) {
	if s.Audit == nil || !rt.audited() || s.Gate != nil && rec.caller == nil {
		return
	}
	if rec.dryRun && rec.status == http.StatusOK {
		return
	}
	e := wire.AuditEntry{
		At: s.date().UTC().Format(time.RFC3339Nano), Remote: r.RemoteAddr, Action: rt.method + " " + rt.template,
		Target: plainText(rec.target), Detail: plainText(rec.detail), Status: rec.status, Result: wire.AuditDone, RequestID: rec.id,
	}
	if e.Target == "" {
		e.Target = plainText(pathTarget(r, rt.template))
	}
	if c := rec.caller; c != nil {
		e.Role, e.Tenant = string(c.Role), c.Tenant.Name()
		if c.Key != "" {
			e.Key = access.PrefixOf(c.Key)
			e.KeyName = plainText(c.Name)
		}
	}
	switch {
	case rec.status >= 500:
		e.Result = wire.AuditFailed
	case rec.status >= 400:
		e.Result = wire.AuditRefused
	}
	if len(rec.changes) == 0 {
		s.Audit(e)
	}
	for _, part := range rec.changes {
		e.Changes = part
		s.Audit(e)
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
	q, err := query(r, "before", "cursor", "limit")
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
	if cursor := q.Get("cursor"); cursor != "" {
		if before != 0 {
			return Invalid("before", "is for the log of one node, and does not go with cursor")
		}
		page, err := a.ClusterAudit(r.Context(), callerOf(w), cursor, int(limit))
		page.Entries = orEmpty(page.Entries)
		return respond(w, http.StatusOK, page, err)
	}
	page, more, err := a.AuditEntries(r.Context(), callerOf(w), uint64(before), int(limit))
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
