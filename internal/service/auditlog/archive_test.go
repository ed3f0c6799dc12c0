package auditlog

import (
	"bytes"
	"strconv"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

func anyEntry(*wire.AuditEntry) bool { return true }

func emptyLog(t *testing.T) *Log {
	t.Helper()
	l, err := Open(t.TempDir(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// Each byte says which of three nodes logs the next entry.
func FuzzArchiveRestoresEachEntryOnceAndInOrder(f *testing.F) {
	f.Add([]byte{0, 0, 0, 0, 0, 1, 0, 1, 1, 1, 1, 0})
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, writers []byte) {
		logs := []*Log{emptyLog(t), emptyLog(t), emptyLog(t)}
		for i, writer := range writers {
			e := wire.AuditEntry{At: time.Unix(int64(i), 0).UTC().Format(time.RFC3339), Status: i, Result: wire.AuditDone}
			if _, err := logs[writer%3].Append(e); err != nil {
				t.Fatal(err)
			}
		}
		sources := make(map[string]Source)
		for i, l := range logs {
			sources[strconv.Itoa(i)] = func(before uint64) Part {
				part := l.page(t, before, 2)
				entries, more := part.Entries, part.More
				return Part{Entries: entries, More: more}
			}
		}
		var archive bytes.Buffer
		if err := WriteArchive(&archive, sources); err != nil {
			t.Fatal(err)
		}
		if err := logs[0].Restore(bytes.NewReader(archive.Bytes()), anyEntry); err != nil {
			t.Fatal(err)
		}
		if inPlace := logs[0].page(t, 0, len(writers)+1).Entries; len(inPlace) != len(writers) {
			t.Errorf("a restore in place has %d entries, want %d", len(inPlace), len(writers))
		}
		restored := emptyLog(t)
		for range 2 {
			if err := restored.Restore(bytes.NewReader(archive.Bytes()), anyEntry); err != nil {
				t.Fatal(err)
			}
		}
		entries := restored.page(t, 0, len(writers)+1).Entries
		if len(entries) != len(writers) {
			t.Fatalf("%d entries, want %d", len(entries), len(writers))
		}
		for age, e := range entries {
			i := len(writers) - 1 - age
			if e.Status != i || e.Node != strconv.Itoa(int(writers[i]%3)) {
				t.Errorf("entry %d is %+v", i, e)
			}
		}
	})
}
