package auditlog

import (
	"log/slog"
	"testing"

	"github.com/openclaw/clawd/api/wire"
)

// Rejected attempts do not displace other entries. The log records how many were omitted, and other tenants are not
// affected.
func TestRefusalsAreWrittenAtABoundedRate(t *testing.T) {
	file, err := Open(t.TempDir(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	now := int64(0)
	a := NewRecorder(file, slog.New(slog.DiscardHandler), t.Fail, func() int64 { return now })
	for range 1000 {
		a.Record(wire.AuditEntry{Tenant: "noisy", Result: wire.AuditRefused})
	}
	a.Record(wire.AuditEntry{Tenant: "quiet", Result: wire.AuditRefused})
	a.Record(wire.AuditEntry{Tenant: "noisy", Result: wire.AuditDone})
	now += refusalInterval
	a.Record(wire.AuditEntry{Tenant: "noisy", Result: wire.AuditRefused})
	entries := file.page(t, 0, 1000).Entries
	if len(entries) != rateBurst+3 || entries[0].Suppressed != 1000-rateBurst || entries[2].Tenant != "quiet" {
		t.Errorf("%d entries, the last %+v", len(entries), entries[0])
	}
}

// A program that often deletes a few keys by prefix hides neither a large deletion nor that of another API key.
func TestSmallDeletionsAreWrittenAtABoundedRate(t *testing.T) {
	file, err := Open(t.TempDir(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	a := NewRecorder(file, slog.New(slog.DiscardHandler), t.Fail, func() int64 { return 0 })
	for range 1000 {
		a.Record(wire.AuditEntry{Key: "program", Result: wire.AuditDone, DeletedKeys: 2})
	}
	a.Record(wire.AuditEntry{Key: "program", Result: wire.AuditDone, DeletedKeys: largeDeletion})
	a.Record(wire.AuditEntry{Key: "operator", Result: wire.AuditDone, DeletedKeys: 2, Target: "<Ärger>"})
	if entries := file.page(t, 0, 1000).Entries; len(entries) != rateBurst+2 {
		t.Errorf("the log has %d entries", len(entries))
	}
	search := Query{AllTenants: true, Limit: 1000, AuditFilter: wire.AuditFilter{Search: "<äRG"}}
	if found, err := file.Search(search); err != nil || len(found.Entries) != 1 {
		t.Errorf("a search has found %d entries: %v", len(found.Entries), err)
	}
}
