package service

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/service/auditlog"
	"github.com/openclaw/clawd/internal/service/translate"
)

// archiveTimeout is how long a backup waits for one page of a peer's log.
const archiveTimeout = 10 * time.Second

// WriteAuditArchive writes the logs of all nodes for a backup. A backup matters most while a node
// is down, so a log that cannot be read leaves an entry instead of an error.
func (p *Process) WriteAuditArchive(ctx context.Context, w io.Writer) error {
	sources := make(map[string]auditlog.Source)
	for _, m := range p.recordedMembers() {
		if m.Gone == "" && m.Name != "" {
			sources[m.Name] = func(uint64) auditlog.Part { return p.auditGap(m.Name) }
		}
	}
	for _, m := range p.Others() {
		if m.Presence == membership.Alive {
			sources[m.Name] = func(before uint64) auditlog.Part { return p.wholeAuditOf(ctx, m, before) }
		}
	}
	sources[p.Name()] = func(before uint64) auditlog.Part {
		part, err := p.AuditLog().Search(wholeAudit(before))
		if err != nil {
			return p.auditGap(p.Name())
		}
		return part
	}
	return auditlog.WriteArchive(w, sources)
}

func wholeAudit(before uint64) auditlog.Query {
	return auditlog.Query{AllTenants: true, Before: before, Limit: maxAuditEntries}
}

func (p *Process) wholeAuditOf(ctx context.Context, m membership.Member, before uint64) auditlog.Part {
	ctx, cancel := context.WithTimeout(ctx, archiveTimeout)
	defer cancel()
	if part := p.askAudit(ctx, m, wholeAudit(before)); part != nil {
		return *part
	}
	return p.auditGap(m.Name)
}

func (p *Process) auditGap(node string) auditlog.Part {
	p.Logger.Warn("the backup lacks the audit log of a node", "of", node)
	return auditlog.Part{Entries: []wire.AuditEntry{{
		At: translate.Time(p.Now().Wall), Remote: p.Name(), Action: "backup of the audit log", Target: node,
		Status: http.StatusServiceUnavailable, Result: wire.AuditFailed, Changes: "earlier entries of " + node + " are missing",
	}}}
}
