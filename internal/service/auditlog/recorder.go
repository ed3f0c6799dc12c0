package auditlog

import (
	"log/slog"
	"sync"

	"github.com/openclaw/clawd/api/wire"
)

// Recorder writes the audit log: into a file of the data directory, and into the
// log of the node, for log collectors.
type Recorder struct {
	log  *slog.Logger
	File *Log
	lost func()       // counts an entry that is not on disk
	now  func() int64 // ns

	mu      sync.Mutex
	refused map[string]*refusals // by tenant
}

// Rejected calls are cheap for their caller. Their entries have a maximum rate per
// tenant, or they would displace the others from the bounded file.
const (
	refusalBurst    = 30
	refusalInterval = int64(1e9) // ns per entry after the burst
	maxRefusals     = 4096       // maximum number of tenants with a rate of their own
)

// refusals is a token bucket, stored as the time at which it is full again.
type refusals struct {
	full       int64
	suppressed int64
}

// NewRecorder returns a recorder. now is a monotonic clock in ns.
func NewRecorder(file *Log, log *slog.Logger, lost func(), now func() int64) *Recorder {
	return &Recorder{File: file, log: log, lost: lost, now: now, refused: make(map[string]*refusals)}
}

// Record writes an entry, unless it is a rejection beyond the rate of its tenant.
func (rec *Recorder) Record(e wire.AuditEntry) {
	if e.Result == wire.AuditRefused && !rec.mayRefuse(&e) {
		return
	}
	seq, err := rec.File.Append(e)
	if err != nil {
		rec.lost()
		rec.log.Error("cannot write an entry of the audit log", "error", err)
	}
	rec.log.Info("audit", "seq", seq, "key", e.Key, "role", e.Role, "tenant", e.Tenant, "remote", e.Remote, "action", e.Action,
		"target", e.Target, "detail", e.Detail, "status", e.Status, "result", e.Result, "request_id", e.RequestID, "suppressed", e.Suppressed,
		"key_name", e.KeyName, "changes", e.Changes)
}

func (rec *Recorder) mayRefuse(e *wire.AuditEntry) bool {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	r := rec.refused[e.Tenant]
	if r == nil {
		if len(rec.refused) >= maxRefusals {
			clear(rec.refused)
		}
		r = &refusals{}
		rec.refused[e.Tenant] = r
	}
	now := rec.now()
	r.full = max(r.full, now)
	if r.full-now >= refusalBurst*refusalInterval {
		r.suppressed++
		return false
	}
	r.full += refusalInterval
	e.Suppressed, r.suppressed = r.suppressed, 0
	return true
}

// Sync makes the entries durable.
func (rec *Recorder) Sync() {
	if err := rec.File.Sync(); err != nil {
		rec.lost()
		rec.log.Error("cannot sync the audit log to disk", "error", err)
	}
}
