package auditlog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/openclaw/clawd/api/wire"
)

// Matches reports whether a filter selects an entry.
func Matches(f wire.AuditFilter, e *wire.AuditEntry) bool {
	if f.Request != "" && e.RequestID != f.Request {
		return false
	}
	if f.Result != "" && e.Result != f.Result {
		return false
	}
	if f.Search == "" {
		return true
	}
	texts := []string{e.Action, e.Target, e.Detail, e.Changes, e.Key, e.KeyName, e.Tenant, e.Remote, e.RequestID}
	wanted := strings.ToLower(f.Search)
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(strings.ToLower(text), wanted) })
}

// sieve returns a quick test that passes each line which a filter may select. Decoding all lines of
// a full log would take longer than another node waits for a page.
func sieve(f wire.AuditFilter) func(line []byte) bool {
	wanted := cmp.Or(f.Request, strings.ToLower(f.Search), f.Result)
	quoted, _ := json.Marshal(wanted) // a string has a JSON form
	needle := quoted[1 : len(quoted)-1]
	if f.Request == "" && f.Search != "" {
		return func(line []byte) bool { return bytes.Contains(bytes.ToLower(line), needle) }
	}
	return func(line []byte) bool { return bytes.Contains(line, needle) }
}
