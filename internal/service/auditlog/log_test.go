package auditlog

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

func reopen(t *testing.T, dir string, o Options) *Log {
	t.Helper()
	l, err := Open(dir, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func (l *Log) add(t *testing.T, tenant string) uint64 {
	t.Helper()
	seq, err := l.Append(wire.AuditEntry{Tenant: tenant, Action: "PUT /v1/policies/{name}", Target: "free"})
	if err != nil {
		t.Fatal(err)
	}
	return seq
}

// page returns a page of the entries of all tenants.
func (l *Log) page(t *testing.T, before uint64, limit int) Part {
	t.Helper()
	part, err := l.Search(Query{AllTenants: true, Before: before, Limit: limit})
	if err != nil {
		t.Error(err)
	}
	return part
}

// seqs are those of a page.
func (l *Log) seqs(t *testing.T, before uint64, limit int) (seqs []uint64, more bool) {
	t.Helper()
	part := l.page(t, before, limit)
	for _, e := range part.Entries {
		seqs = append(seqs, e.Seq)
	}
	return seqs, part.More
}

// The log stays within its bound and keeps the newest entries, also across restarts. Its pages together contain all of
// it.
func TestTheLogIsBoundedAndKeepsTheNewest(t *testing.T) {
	dir := t.TempDir()
	o := Options{FileBytes: 1000, Files: 4}
	l := reopen(t, dir, o)
	for i := range 200 {
		if seq := l.add(t, "acme"); seq != uint64(i+1) {
			t.Fatalf("entry %d has seq %d", i, seq)
		}
		if i%37 == 0 {
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			l = reopen(t, dir, o)
		}
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		info, err := f.Info()
		if err != nil || info.Size() > o.FileBytes || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %d bytes, mode %o, %v", f.Name(), info.Size(), info.Mode(), err)
		}
	}
	if len(files) != o.Files {
		t.Errorf("%d files", len(files))
	}
	var all []uint64
	for before, more := uint64(0), true; more; {
		var page []uint64
		page, more = l.seqs(t, before, 7)
		all = append(all, page...)
		before = page[len(page)-1]
	}
	for i, seq := range all {
		if seq != uint64(200-i) {
			t.Fatalf("entry %d from the end has seq %d", i, seq)
		}
	}
	if len(all) < 15 {
		t.Errorf("only %d are kept", len(all))
	}
	if got, more := l.seqs(t, 1, 3); len(got) > 0 || more {
		t.Errorf("before the first: %v %v", got, more)
	}
}

// A line that was half written is cut off, and the next has its number.
func TestATornLineIsCutOff(t *testing.T) {
	dir := t.TempDir()
	l := reopen(t, dir, Options{})
	l.add(t, "a")
	l.add(t, "a")
	path := l.path(1)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for cut := range len(content) {
		torn := filepath.Join(t.TempDir(), "log")
		if err := os.Mkdir(torn, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(torn, filepath.Base(path)), content[:cut], 0o600); err != nil {
			t.Fatal(err)
		}
		back := reopen(t, torn, Options{})
		before, _ := back.seqs(t, 0, 10)
		if seq := back.add(t, "b"); seq != uint64(len(before)+1) {
			t.Fatalf("cut at %d: %v, then %d", cut, before, seq)
		}
		if after, _ := back.seqs(t, 0, 10); len(after) != len(before)+1 {
			t.Fatalf("cut at %d: %v", cut, after)
		}
	}
}

func TestManyWritersAndReaders(t *testing.T) {
	l := reopen(t, t.TempDir(), Options{FileBytes: 2000, Files: 3})
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for range 50 {
				if _, err := l.Append(wire.AuditEntry{Tenant: "a"}); err != nil {
					t.Error(err)
				}
			}
		})
		wg.Go(func() {
			for range 20 {
				entries := l.page(t, 0, 10).Entries
				for i := 1; i < len(entries); i++ {
					if entries[i].Seq+1 != entries[i-1].Seq {
						t.Errorf("%d after %d", entries[i].Seq, entries[i-1].Seq)
					}
				}
			}
		})
	}
	wg.Wait()
	if err := l.Sync(); err != nil {
		t.Error(err)
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	if _, err := l.Append(wire.AuditEntry{}); err == nil {
		t.Error("a closed log takes an entry")
	}
}

// The numbers of a tenant's entries do not depend on what other tenants do, and page through all of its entries.
func TestNumbersOfATenant(t *testing.T) {
	l, err := Open(t.TempDir(), Options{FileBytes: 400})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	at := time.UnixMicro(1_700_000_000_000_000).UTC()
	for i := range 30 {
		e := wire.AuditEntry{Tenant: "noisy", At: at.Format(time.RFC3339Nano)}
		if i%3 == 0 {
			e.Tenant = "quiet" // several in the same microsecond
		}
		if _, err := l.Append(e); err != nil {
			t.Fatal(err)
		}
	}
	var numbers []uint64
	for before, more := uint64(0), true; more; {
		page, err := l.Search(Query{Tenant: "quiet", Before: before, Limit: 3})
		if err != nil || len(page.Entries) == 0 {
			t.Fatalf("%d entries, %v", len(page.Entries), err)
		}
		more = page.More
		for _, e := range page.Entries {
			if e.Tenant != "quiet" {
				t.Errorf("%+v", e)
			}
			numbers = append(numbers, e.Seq)
			before = e.Seq
		}
	}
	for i, n := range numbers {
		if want := uint64(1_700_000_000_000_009 - i); n != want {
			t.Errorf("entry %d has the number %d, want %d", i, n, want)
		}
	}
	if len(numbers) != 10 {
		t.Errorf("%d entries, want 10", len(numbers))
	}
	old := wire.AuditEntry{Tenant: "quiet", At: at.Format(time.RFC3339Nano)}
	if got := microseconds(&old); got != 1_700_000_000_000_000 {
		t.Errorf("an entry without a number: %d", got)
	}
}
