package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/openclaw/clawd/api/wire"
)

// The types of package wire, under the names that callers use.
type (
	AuditEntry = wire.AuditEntry
	AuditPage  = wire.AuditPage
)

// Results of an AuditEntry.
const (
	AuditDone    = wire.AuditDone
	AuditRefused = wire.AuditRefused
	AuditFailed  = wire.AuditFailed
)

// Audit reads the audit log: the changes of configuration, access and membership that the node
// has received.
type Audit struct{ t *transport }

// List returns a page of entries, newest first. before is AuditPage.Next of the previous page,
// or "" for the newest entries. A limit of 0 means the node's default.
func (a *Audit) List(ctx context.Context, before string, limit int) (AuditPage, error) {
	q := url.Values{}
	if before != "" {
		q.Set("before", before)
	}
	if limit > 0 {
		q.Set("limit", strconv.Itoa(limit))
	}
	var out AuditPage
	return out, a.t.json(ctx, call{method: http.MethodGet, path: "/v1/audit", query: q}, nil, &out)
}

// OfCluster is List for the entries of all nodes. cursor is AuditPage.Next of the previous page, or
// "".
func (a *Audit) OfCluster(ctx context.Context, cursor string, limit int) (AuditPage, error) {
	return a.Search(ctx, AuditFilter{}, cursor, limit)
}
