package auditlog

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

var small = Options{FileBytes: 4000, Files: 4}

func (l *Log) write(t *testing.T, e wire.AuditEntry) {
	t.Helper()
	if _, err := l.Append(e); err != nil {
		t.Fatal(err)
	}
}

func withObject(tenant, request string) wire.AuditEntry {
	objects := []wire.AuditObject{{Kind: wire.ObjectAssignment, Name: strings.Repeat("n", 300)}}
	return wire.AuditEntry{Tenant: tenant, Action: "POST /v1/assignments", RequestID: request, Result: wire.AuditDone, Objects: &objects}
}

func aboutKey(tenant string) wire.AuditEntry {
	return wire.AuditEntry{Tenant: tenant, Action: "POST /v1/keys", RequestID: "key", Result: wire.AuditDone}
}

func (l *Log) ofRequest(t *testing.T, tenant, request string) Part {
	t.Helper()
	part, err := l.Search(Query{Tenant: tenant, Limit: 1000, AuditFilter: wire.AuditFilter{Request: request}})
	if err != nil {
		t.Fatal(err)
	}
	return part
}

func (l *Log) checkBounds(t *testing.T, mostBytes int64) {
	t.Helper()
	files, err := os.ReadDir(l.dir)
	var size int64
	for _, f := range files {
		info, _ := f.Info()
		size += info.Size()
	}
	if err != nil || size > mostBytes || int64(len(files)) > 2*mostBytes/l.opts.FileBytes+1 {
		t.Errorf("%d files have %d bytes, %v", len(files), size, err)
	}
}

func TestATenantDisplacesOnlyItsOwnEntriesAndThoseAboutKeysLast(t *testing.T) {
	dir := t.TempDir()
	l := reopen(t, dir, small)
	l.write(t, aboutKey("noisy"))
	for i := range 600 {
		if i%30 == 0 {
			l.write(t, withObject("quiet", "kept"))
		}
		l.write(t, withObject("noisy", "long"))
		if i == 300 {
			_ = l.Close()
			l = reopen(t, dir, small)
		}

		// Undo refuses a request that is cut, or that has an entry without its objects.
		part := l.ofRequest(t, "noisy", "long")
		isWhole := len(part.Entries) == i+1
		if !isWhole && !part.Cut && !slices.ContainsFunc(part.Entries, func(e wire.AuditEntry) bool { return e.ObjectsOmitted > 0 }) {
			t.Fatalf("%d of %d entries of a request look like all of them", len(part.Entries), i+1)
		}
	}
	quiet := l.ofRequest(t, "quiet", "kept").Entries
	if len(quiet) != 20 || slices.ContainsFunc(quiet, func(e wire.AuditEntry) bool { return len(e.ChangedObjects()) == 0 }) {
		t.Errorf("the quiet tenant has %d of 20 entries, or has lost objects", len(quiet))
	}
	if len(l.ofRequest(t, "noisy", "key").Entries) != 1 {
		t.Error("the entry about a key is gone")
	}
	l.checkBounds(t, 2*4*4000)
}

func TestManyTenantsAndEntriesAboutKeysAreBounded(t *testing.T) {
	l := reopen(t, t.TempDir(), small)
	for range 1000 {
		l.write(t, aboutKey("issuer"))
	}
	l.checkBounds(t, 4*4000)
	for i := range 1000 {
		l.write(t, withObject(fmt.Sprint("tenant", i%20), "any"))
	}
	l.checkBounds(t, allowances*4*4000)
}

func TestEntriesEndWithTheirAge(t *testing.T) {
	dir, began := t.TempDir(), time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	l := reopen(t, dir, Options{FileBytes: 500})
	for day := range 20 {
		e := aboutKey("a")
		e.At = began.AddDate(0, 0, day).Format(time.RFC3339Nano)
		l.write(t, e)
	}
	for _, days := range []int{0, 7, 19, 30} {
		if err := l.DeleteBefore(began.AddDate(0, 0, days)); err != nil {
			t.Fatal(err)
		}
		if left, _ := l.seqs(t, 0, 100); len(left) != max(20-days, 0) {
			t.Errorf("after %d days, the entries %v are left", days, left)
		}
	}
	_ = l.Close()
	if seq := reopen(t, dir, Options{}).add(t, "a"); seq != 21 {
		t.Errorf("the next entry has the number %d", seq)
	}
}
