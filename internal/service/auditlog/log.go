package auditlog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/openclaw/clawd/api/wire"
)

// Options bounds a log.
type Options struct {
	// FileBytes is the size at which the next file starts. A line is never split. Default 4 MiB.
	FileBytes int64
	// Files is the maximum number of files. Default 16.
	Files int
}

// Log is an open log.
type Log struct {
	dir  string
	opts Options

	mu    sync.Mutex
	first []uint64 // the first seq of each file, oldest first
	file  *os.File // the last of them
	size  int64
	next  uint64 // seq
	dirty bool
	err   error // why the last line is incomplete

	tenants map[string]uint64 // the number of the last entry of each, see entry
}

// entry is a line of the log. An entry has two numbers: Seq counts the entries of the node, and TenantSeq those
// of its tenant, because gaps in Seq would reveal the activity of other tenants.
type entry struct {
	wire.AuditEntry
	TenantSeq uint64 `json:"tenant_seq,omitempty"`
}

// number sets TenantSeq: the time in microseconds, or one more than that of the previous entry.
func (l *Log) number(e *entry) {
	if len(l.tenants) >= maxTenants {
		clear(l.tenants) // later times are larger anyway
	}
	e.TenantSeq = max(microseconds(&e.AuditEntry), l.tenants[e.Tenant]+1)
	l.tenants[e.Tenant] = e.TenantSeq
}

// maxTenants bounds the memory for the last TenantSeq of each tenant.
const maxTenants = 4096

// Open opens the log in a directory, and creates the directory if necessary.
func Open(dir string, o Options) (*Log, error) {
	l := &Log{dir: dir, opts: Options{cmp.Or(o.FileBytes, 4<<20), cmp.Or(o.Files, 16)}, next: 1, tenants: make(map[string]uint64)}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("audit log: %w", err)
	}
	if err := l.find(); err != nil {
		return nil, fmt.Errorf("audit log: %w", err)
	}
	return l, nil
}

const prefix, suffix = "audit-", ".jsonl"

// path returns the file whose first entry has the seq.
func (l *Log) path(seq uint64) string {
	return filepath.Join(l.dir, fmt.Sprintf("%s%020d%s", prefix, seq, suffix))
}

// find lists the files, and opens the last one for appending.
func (l *Log) find() error {
	entries, err := os.ReadDir(l.dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		name, ok := strings.CutPrefix(e.Name(), prefix)
		name, ok2 := strings.CutSuffix(name, suffix)
		if seq, err := strconv.ParseUint(name, 10, 64); ok && ok2 && err == nil {
			l.first = append(l.first, seq)
		}
	}
	slices.Sort(l.first)
	if len(l.first) == 0 {
		return l.begin()
	}
	last := l.first[len(l.first)-1]
	content, err := os.ReadFile(l.path(last))
	if err != nil {
		return err
	}
	whole := int64(bytes.LastIndexByte(content, '\n') + 1)
	l.next = last
	for line := range bytes.Lines(content[:whole]) {
		var e wire.AuditEntry
		if json.Unmarshal(line, &e) == nil && e.Seq >= l.next {
			l.next = e.Seq + 1
		}
	}
	if l.file, err = os.OpenFile(l.path(last), os.O_WRONLY|os.O_APPEND, 0o600); err != nil {
		return err
	}
	l.size = whole
	return l.file.Truncate(whole)
}

// begin starts a file and deletes the oldest ones beyond the maximum.
func (l *Log) begin() error {
	f, err := os.OpenFile(l.path(l.next), os.O_WRONLY|os.O_CREATE|os.O_APPEND|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if l.file != nil {
		err = errors.Join(l.file.Sync(), l.file.Close())
	}
	l.file, l.size = f, 0
	l.first = append(l.first, l.next)
	for len(l.first) > l.opts.Files {
		if e := os.Remove(l.path(l.first[0])); e != nil && !errors.Is(e, fs.ErrNotExist) {
			return errors.Join(err, e)
		}
		l.first = l.first[1:]
	}
	return err
}

// Append adds an entry and returns its seq.
func (l *Log) Append(what wire.AuditEntry) (uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file == nil {
		return 0, fs.ErrClosed
	}
	e := entry{AuditEntry: what}
	e.Seq = l.next
	l.number(&e)
	line, err := json.Marshal(e)
	if err != nil {
		return 0, err
	}
	line = append(line, '\n')
	if l.size > 0 && l.size+int64(len(line)) > l.opts.FileBytes {
		if err := l.begin(); err != nil {
			return 0, fmt.Errorf("audit log: %w", err)
		}
	}
	if l.err != nil { // an incomplete line must not become part of this one
		if l.err = l.file.Truncate(l.size); l.err != nil {
			return 0, fmt.Errorf("audit log: %w", l.err)
		}
	}
	if _, l.err = l.file.Write(line); l.err != nil {
		return 0, fmt.Errorf("audit log: %w", l.err)
	}
	l.size += int64(len(line))
	l.next++
	l.dirty = true
	return e.Seq, nil
}

// Sync makes the entries durable.
func (l *Log) Sync() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.dirty || l.file == nil {
		return nil
	}
	l.dirty = false
	return l.file.Sync()
}

// Close syncs and closes the log.
func (l *Log) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file == nil {
		return nil
	}
	err := errors.Join(l.file.Sync(), l.file.Close())
	l.file = nil
	return err
}

// Page returns up to limit entries with a lower seq for which keep returns true, newest first; seq 0 = all. more reports
// whether older ones exist.
func (l *Log) Page(before uint64, limit int, keep func(*wire.AuditEntry) bool) (entries []wire.AuditEntry, more bool, err error) {
	return l.Search(wire.AuditFilter{}, before, limit, keep)
}

// Search is Page for the entries that a filter selects.
func (l *Log) Search(f wire.AuditFilter, before uint64, limit int, keep func(*wire.AuditEntry) bool) ([]wire.AuditEntry, bool, error) {
	return l.page(limit, func(first uint64) bool { return before != 0 && first >= before }, sieve(f), func(e *entry) bool {
		return (before == 0 || e.Seq < before) && Matches(f, &e.AuditEntry) && keep(&e.AuditEntry)
	})
}

// BeginsAfterGap reports whether an entry is the oldest that the log has, and earlier ones were deleted.
func (l *Log) BeginsAfterGap(seq uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return seq > 1 && seq == l.first[0]
}

// PageOf is Page for the entries of one tenant, with their numbers for that tenant.
func (l *Log) PageOf(tenant string, before uint64, limit int) (entries []wire.AuditEntry, more bool, err error) {
	return l.page(limit, func(uint64) bool { return false }, sieve(wire.AuditFilter{}), func(e *entry) bool {
		if e.Seq = e.TenantSeq; e.Seq == 0 {
			e.Seq = microseconds(&e.AuditEntry)
		}
		return e.Tenant == tenant && (before == 0 || e.Seq < before)
	})
}

// maxPageBytes ends a page early, because one entry can have many objects.
const maxPageBytes = 4 << 20

// page returns up to limit entries for which keep returns true, newest first. skip reports that the file with the first seq
// has none, and mayKeep returns false for lines that need no decoding.
func (l *Log) page(
	limit int, skip func(first uint64) bool, mayKeep func(line []byte) bool, keep func(*entry) bool,
) (entries []wire.AuditEntry, more bool, err error) {
	size := 0
	l.mu.Lock()
	files := slices.Clone(l.first)
	l.mu.Unlock()
	for _, first := range slices.Backward(files) {
		if skip(first) {
			continue
		}
		content, err := os.ReadFile(l.path(first))
		if errors.Is(err, fs.ErrNotExist) {
			break // the oldest file was deleted meanwhile
		}
		if err != nil {
			return nil, false, fmt.Errorf("audit log: %w", err)
		}
		lines := slices.Collect(bytes.Lines(content))
		for _, line := range slices.Backward(lines) {
			var e entry
			if !mayKeep(line) || json.Unmarshal(line, &e) != nil || !keep(&e) {
				continue
			}
			if len(entries) == limit || size > maxPageBytes {
				return entries, true, nil
			}
			size += len(line)
			entries = append(entries, e.AuditEntry)
		}
	}
	return entries, false, nil
}
