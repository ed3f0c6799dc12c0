package client

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/openclaw/clawd/api/wire"
)

// The types of package wire, under the names that callers use.
type (
	AuditFilter = wire.AuditFilter
	AuditObject = wire.AuditObject
	Undone      = wire.Undone
)

type requestID struct{}

// WithRequestID gives all calls with the context one request ID, of 1 to 128 visible ASCII
// characters. Audit.Undo then reverses their changes together. Use a new ID for each such group.
func WithRequestID(ctx context.Context, id string) context.Context {
	return context.WithValue(ctx, requestID{}, id)
}

// Search is OfCluster for the entries that a filter selects.
func (a *Audit) Search(ctx context.Context, filter AuditFilter, cursor string, limit int) (AuditPage, error) {
	q := url.Values{"cursor": {cmp.Or(cursor, wire.AuditNewest)}}
	for name, value := range map[string]string{"request": filter.Request, "search": filter.Search, "result": filter.Result} {
		if value != "" {
			q.Set(name, value)
		}
	}
	if limit > 0 {
		q.Set("limit", strconv.Itoa(limit))
	}
	var out AuditPage
	return out, a.t.json(ctx, call{method: http.MethodGet, path: "/v1/audit", query: q}, nil, &out)
}

// Undo reverses the entries with a request ID. With dryRun, it only says what it would do. It
// returns ErrConflict if an object has changed since. Repeating the call changes nothing.
func (a *Audit) Undo(ctx context.Context, request string, dryRun bool) (Undone, error) {
	c := call{method: http.MethodPost, path: "/v1/audit/" + url.PathEscape(request) + "/undo", repeatable: true}
	if dryRun {
		c.query = url.Values{"dry_run": {"true"}}
	}
	var out Undone
	return out, a.t.json(ctx, c, nil, &out)
}
