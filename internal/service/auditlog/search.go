package auditlog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"slices"

	"github.com/openclaw/clawd/api/wire"
)

// Query selects a page of a log.
type Query struct {
	// AllTenants selects the entries of all tenants, with the node's numbers. Otherwise, the entries of
	// Tenant have that tenant's numbers; see entry.
	AllTenants bool   `json:"all_tenants,omitempty"`
	Tenant     string `json:"tenant"`
	Before     uint64 `json:"before,omitempty"` // selects entries with a lower number; 0 = all
	Limit      int    `json:"limit"`
	wire.AuditFilter
}

// maxPageBytes ends a page early, because one entry can have many objects.
const maxPageBytes = 4 << 20

// Search returns the entries that a query selects, newest first.
func (l *Log) Search(q Query) (part Part, err error) {
	before, below := cmp.Or(q.Before, math.MaxUint64), uint64(math.MaxUint64)
	if q.AllTenants {
		below = before
	}
	size := 0
	err = l.each(below, sieve(q.AuditFilter), func(e *entry, line []byte, isOldest bool) bool {
		isCut := isOldest && e.Seq > 1
		if !q.AllTenants {
			e.Seq = cmp.Or(e.TenantSeq, microseconds(&e.AuditEntry))
		}
		if !q.AllTenants && e.Tenant != q.Tenant || e.Seq >= before || !Matches(q.AuditFilter, &e.AuditEntry) {
			return true
		}
		if part.More = len(part.Entries) == q.Limit || size > maxPageBytes; !part.More {
			size += len(line)
			part.Entries, part.Cut = append(part.Entries, e.AuditEntry), isCut
		}
		return !part.More
	})
	return part, err
}

// each calls fn with the entries below a seq, newest first, until it returns false. mayKeep returns
// false for lines that need no decoding.
func (l *Log) each(below uint64, mayKeep func(line []byte) bool, fn func(e *entry, line []byte, isOldest bool) bool) error {
	l.mu.Lock()
	files := slices.Clone(l.first)
	l.mu.Unlock()
	for _, first := range slices.Backward(files) {
		if first >= below {
			continue
		}
		content, err := os.ReadFile(l.path(first))
		if errors.Is(err, fs.ErrNotExist) {
			continue // trim has deleted the file meanwhile, or has moved its lines into the one before
		}
		if err != nil {
			return fmt.Errorf("audit log: %w", err)
		}
		for i, line := range slices.Backward(slices.Collect(bytes.Lines(content))) {
			var e entry
			// While trim moves lines, and after a crash at that moment, two files have them.
			if !mayKeep(line) || json.Unmarshal(line, &e) != nil || e.Seq >= below {
				continue
			}
			below = e.Seq
			if !fn(&e, line, i == 0 && first == files[0]) {
				return nil
			}
		}
	}
	return nil
}
