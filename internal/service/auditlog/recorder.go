package auditlog

import (
	"log/slog"
	"sync"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

// Recorder writes the audit log: into a file of the data directory, and into the
// log of the node, for log collectors.
type Recorder struct {
	log  *slog.Logger
	File *Log
	lost func()       // counts an entry that is not on disk
	now  func() int64 // ns

	mu    sync.Mutex
	rates map[rateID]*rate
}

// Some calls are cheap for their caller: rejected ones, and a program's routine deletions by prefix.
// Their entries have a maximum rate, or they would displace the others from the bounded file.
const (
	rateBurst        = 30
	refusalInterval  = int64(time.Second) // per entry of a tenant after the burst
	deletionInterval = int64(time.Minute) // per entry of an API key after the burst
	largeDeletion    = 1000               // keys; such a deletion is always logged
	maxRates         = 4096               // maximum number of rates in memory
)

// rateID names the refusals of a tenant, or the deletions of one of its keys.
type rateID struct {
	tenant, key string
	interval    int64
}

// rate is a token bucket, stored as the time at which it is full again.
type rate struct {
	full       int64
	suppressed int64
}

// NewRecorder returns a recorder. now is a monotonic clock in ns.
func NewRecorder(file *Log, log *slog.Logger, lost func(), now func() int64) *Recorder {
	return &Recorder{File: file, log: log, lost: lost, now: now, rates: make(map[rateID]*rate)}
}

// Record writes an entry, unless it is a rejection or a small deletion by prefix beyond its rate.
func (rec *Recorder) Record(e wire.AuditEntry) {
	if id, isLimited := rateOf(&e); isLimited && !rec.admits(id, &e) {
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

// rateOf returns the rate that limits an entry. A call that was refused halfway has changed objects,
// and is always logged.
func rateOf(e *wire.AuditEntry) (id rateID, isLimited bool) {
	if e.DeletedKeys > 0 {
		return rateID{e.Tenant, e.Key, deletionInterval}, e.DeletedKeys < largeDeletion
	}
	return rateID{tenant: e.Tenant, interval: refusalInterval}, e.Result == wire.AuditRefused && len(e.ChangedObjects()) == 0
}

func (rec *Recorder) admits(id rateID, e *wire.AuditEntry) bool {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	r := rec.rates[id]
	if r == nil {
		if len(rec.rates) >= maxRates {
			clear(rec.rates)
		}
		r = &rate{}
		rec.rates[id] = r
	}
	now := rec.now()
	r.full = max(r.full, now)
	if r.full-now >= rateBurst*id.interval {
		r.suppressed++
		return false
	}
	r.full += id.interval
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
