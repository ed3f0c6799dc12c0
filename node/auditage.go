package node

import (
	"context"
	"time"

	"github.com/openclaw/clawd/internal/platform/task"
)

// ageAuditLogEvery is the most by which an entry outlasts Options.AuditLogAge on a running node.
const ageAuditLogEvery = time.Hour

// auditLogLoop deletes the entries of the audit log that have reached their age.
func (n *Node) auditLogLoop(ctx context.Context) error {
	if n.options.AuditLogAge == 0 {
		<-ctx.Done()
		return nil
	}
	deleteOld := func() {
		now := time.UnixMilli(n.now().Proven()) // A jump of the clock must not delete the log.
		if err := n.auditor.File.DeleteBefore(now.Add(-n.options.AuditLogAge)); err != nil {
			n.log.Warn("cannot delete old entries of the audit log", "error", err)
		}
	}
	deleteOld()
	return task.Every(ctx, ageAuditLogEvery, deleteOld)
}
