package service

import (
	"context"
	"fmt"
	"slices"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/service/admin"
)

// maxChangeBytes bounds the memory of one undo. It leaves room for the internal states and the
// entries around objects of wire.MaxUndoBytes.
const maxChangeBytes = 4 * wire.MaxUndoBytes

// findChange returns the entries with a request ID that a caller may see, from all nodes. Behind a
// load balancer, the requests of one command reach different nodes.
func (p *Process) findChange(ctx context.Context, by *access.Caller, request string) (found admin.LoggedChange, err error) {
	size := 0
	for cursor := wire.AuditNewest; cursor != ""; {
		page, isCut, err := p.clusterAudit(ctx, by, wire.AuditFilter{Request: request}, cursor, maxAuditEntries)
		if err != nil {
			return found, err
		}
		if isCut {
			return found, fmt.Errorf("%w: the change is the oldest in the audit log, which may have dropped a part of it: "+
				"set the earlier values by hand, which clawd audit --request shows", api.ErrConflict)
		}
		for i := range page.Entries {
			size += len(page.Entries[i].Changes)
			for _, o := range page.Entries[i].ChangedObjects() {
				size += len(o.Before) + len(o.After) + len(o.State)
			}
		}
		if size > maxChangeBytes {
			return found, fmt.Errorf("%w: the change is larger than the %d MiB that can be undone: "+
				"set the earlier values with clawd apply", api.ErrConflict, wire.MaxUndoBytes>>20)
		}
		found.Entries = append(found.Entries, page.Entries...)
		found.Silent = append(found.Silent, page.Unreachable...)
		cursor = page.Next
	}
	slices.Reverse(found.Entries)
	slices.Sort(found.Silent)
	found.Silent = slices.Compact(found.Silent)
	return found, nil
}
