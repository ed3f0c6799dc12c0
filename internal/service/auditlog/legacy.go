package auditlog

import (
	"time"

	"github.com/openclaw/clawd/api/wire"
)

// microseconds returns the time of an entry. It replaces TenantSeq in entries of the first release.
func microseconds(e *wire.AuditEntry) uint64 {
	at, err := time.Parse(time.RFC3339Nano, e.At)
	if err != nil || at.UnixMicro() < 0 {
		return 0
	}
	return uint64(at.UnixMicro())
}
