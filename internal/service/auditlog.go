package service

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/service/auditlog"
)

const (
	// auditTimeout is how long a page of the audit log waits for the other nodes.
	auditTimeout = 3 * time.Second
	// maxAuditEntries and maxAuditBytes bound the answer to a peer.
	maxAuditEntries = 1000
	maxAuditBytes   = 512 << 10
)

func auditQueryOf(by *access.Caller, f wire.AuditFilter, before uint64, limit int) auditlog.Query {
	return auditlog.Query{AllTenants: by.Role.ClusterWide(), Tenant: by.Tenant.Name(), Before: before, Limit: limit, AuditFilter: f}
}

// AuditEntries implements api.AccessControl.
func (p *Process) AuditEntries(_ context.Context, by *access.Caller, f wire.AuditFilter, before uint64, limit int) (wire.AuditPage, bool, error) {
	part, err := p.AuditLog().Search(auditQueryOf(by, f, before, limit))
	return wire.AuditPage{Node: p.Name(), Entries: part.Entries}, part.More, err
}

// AnswerAudit writes the page that a peer asks for.
func (p *Process) AnswerAudit(query []byte, w io.Writer) error {
	var q auditlog.Query
	if err := json.Unmarshal(query, &q); err != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	q.Limit = min(max(q.Limit, 1), maxAuditEntries)
	part, err := p.AuditLog().Search(q)
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(part.Within(maxAuditBytes))
}

// ClusterAudit implements api.AccessControl.
func (p *Process) ClusterAudit(ctx context.Context, by *access.Caller, f wire.AuditFilter, cursor string, limit int) (wire.AuditPage, error) {
	page, _, err := p.clusterAudit(ctx, by, f, cursor, limit)
	return page, err
}

// clusterAudit also reports whether the part of some node is auditlog.Part.Cut.
func (p *Process) clusterAudit(
	ctx context.Context, by *access.Caller, f wire.AuditFilter, text string, limit int,
) (page wire.AuditPage, isCut bool, err error) {
	cursor, err := auditlog.ParseCursor(text)
	if err != nil {
		return page, false, api.Invalid("cursor", "must be %s, or next of the page before", wire.AuditNewest)
	}
	own, err := p.AuditLog().Search(auditQueryOf(by, f, cursor[p.Name()], limit))
	if err != nil {
		return page, false, err
	}
	ctx, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	others := p.Others()
	answers := make([]*auditlog.Part, len(others))
	var asking sync.WaitGroup
	for i, m := range others {
		asking.Go(func() { answers[i] = p.askAudit(ctx, m, auditQueryOf(by, f, cursor[m.Name], limit)) })
	}
	asking.Wait()
	parts := map[string]*auditlog.Part{p.Name(): &own}
	for i, m := range others {
		parts[m.Name] = cmp.Or(parts[m.Name], answers[i])
	}
	answered := make(map[crdt.NodeID]bool)
	for i, m := range others {
		answered[m.Node] = answers[i] != nil
	}
	var lost []string
	for _, m := range p.recordedMembers() {
		switch {
		case m.Self || answered[m.Node]:
		case m.Gone != "" || parts[m.Name] != nil: // another node has taken its name
			lost = append(lost, cmp.Or(m.Name, m.Node.String()))
		default:
			parts[m.Name] = nil
		}
	}
	for _, part := range parts {
		isCut = isCut || part != nil && part.Cut
	}
	page = auditlog.Merge(parts, cursor, limit)
	page.Node = p.Name()
	slices.Sort(lost)
	page.Lost = slices.Compact(lost)
	return page, isCut, nil
}

// recordedMembers includes the members that gossip has forgotten, because they are down.
func (p *Process) recordedMembers() []replication.MemberInfo {
	if s := p.service.Load(); s != nil {
		return s.replica.Peers.Members(p.Now())
	}
	return nil
}

// askAudit returns nil if a peer gives no answer.
func (p *Process) askAudit(ctx context.Context, m membership.Member, q auditlog.Query) *auditlog.Part {
	query, _ := json.Marshal(q) // a query has a JSON form
	part := new(auditlog.Part)
	answer, err := p.AskAuditLog(ctx, m, query)
	if err == nil {
		err = json.Unmarshal(answer, part)
	}
	if err != nil {
		p.Logger.Debug("cannot read the audit log of a peer", "peer", m.Name, "error", err)
		return nil
	}
	return part
}
