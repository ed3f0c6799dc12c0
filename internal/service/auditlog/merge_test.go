package auditlog

import (
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

// The pages have each entry once, whatever the clocks show, and wherever a node ends its part.
func FuzzMerge(f *testing.F) {
	f.Add([]byte{1, 2, 2, 3, 9, 9, 4, 5, 200, 7, 7, 7}, uint8(2), "bnVsbA")
	f.Fuzz(func(t *testing.T, seconds []byte, limit uint8, anyCursor string) {
		if cursor, err := ParseCursor(anyCursor); err == nil {
			Merge(map[string]*Part{"a": {Entries: make([]wire.AuditEntry, 2)}}, cursor, 1)
		}
		logs := make(map[string][]wire.AuditEntry)
		for i, second := range seconds {
			node := string(rune('a' + second%3))
			logs[node] = slices.Insert(logs[node], 0, wire.AuditEntry{Seq: uint64(i + 1), At: time.Unix(int64(second), 0).Format(time.RFC3339)})
		}
		seen := make(map[uint64]bool)
		for next := wire.AuditNewest; next != ""; {
			cursor, err := ParseCursor(next)
			if err != nil {
				t.Fatal(err)
			}
			parts := map[string]*Part{"down": nil}
			for node, log := range logs {
				rest := slices.DeleteFunc(slices.Clone(log), func(e wire.AuditEntry) bool { return cursor[node] != 0 && e.Seq >= cursor[node] })
				parts[node] = new(Part{Entries: rest}.Within(250))
			}
			page := Merge(parts, cursor, int(limit)+1)
			for _, e := range page.Entries {
				if seen[e.Seq] || !slices.Equal(page.Unreachable, []string{"down"}) {
					t.Fatalf("entry %d of %+v", e.Seq, page)
				}
				seen[e.Seq] = true
			}
			next = page.Next
		}
		if len(seen) != len(seconds) {
			t.Fatalf("the pages have %d of %d entries", len(seen), len(seconds))
		}
	})
}
