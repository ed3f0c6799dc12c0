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
	// Files is the number of files that the entries of one tenant may fill. Default 16.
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

	usage map[uint64]fileUsage // of the full files that trim has read, by their first seq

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
	l.usage = make(map[uint64]fileUsage)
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
		return l.startFile()
	}
	last := l.first[len(l.first)-1]
	content, err := os.ReadFile(l.path(last))
	if err != nil {
		return err
	}
	whole := int64(bytes.LastIndexByte(content, '\n') + 1)
	l.next = last
	for line := range bytes.Lines(content[:whole]) {
		var e entry
		if json.Unmarshal(line, &e) == nil && e.Seq >= l.next {
			l.next = e.Seq + 1
			l.tenants[e.Tenant] = e.TenantSeq // The clock may have been set back since.
		}
	}
	if l.file, err = os.OpenFile(l.path(last), os.O_WRONLY|os.O_APPEND, 0o600); err != nil {
		return err
	}
	l.size = whole
	return l.file.Truncate(whole)
}

// startFile makes a new file the last one.
func (l *Log) startFile() error {
	f, err := os.OpenFile(l.path(l.next), os.O_WRONLY|os.O_CREATE|os.O_APPEND|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if l.file != nil {
		err = errors.Join(l.file.Sync(), l.file.Close())
	}
	l.file, l.size = f, 0
	l.first = append(l.first, l.next)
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
	var errTrim error
	if l.size > 0 && l.size+int64(len(line)) > l.opts.FileBytes {
		if err := l.startFile(); err != nil {
			return 0, fmt.Errorf("audit log: %w", err)
		}
		errTrim = l.trim() // On a full disk, the new entry still has a chance.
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
	return e.Seq, errTrim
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
