package auditlog

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"math"
	"slices"

	"github.com/openclaw/clawd/api/wire"
)

// ArchiveName is the file in a backup with the logs of all nodes: one entry of JSON on each line,
// newest first.
const ArchiveName = "audit.jsonl"

// Source returns the entries of one node before a seq, or its newest entries for 0.
type Source func(before uint64) Part

// WriteArchive merges the logs of some nodes. It keeps one part of each in memory.
func WriteArchive(w io.Writer, sources map[string]Source) error {
	buffered := bufio.NewWriter(w)
	lines := json.NewEncoder(buffered)
	parts := make(map[string]*Part)
	for node := range sources {
		parts[node] = &Part{More: true}
	}
	before := make(Cursor)
	for {
		for node, part := range parts {
			if len(part.Entries) == 0 && part.More {
				*part = sources[node](before[node])
			}
			if len(part.Entries) > 0 {
				before[node] = part.Entries[len(part.Entries)-1].Seq
			}
		}
		page := Merge(parts, nil, math.MaxInt)
		if len(page.Entries) == 0 {
			return buffered.Flush()
		}
		for i := range page.Entries {
			if err := lines.Encode(&page.Entries[i]); err != nil {
				return err
			}
		}
	}
}

// identity tells an entry from the others, whichever log has it.
type identity struct{ at, request, action, target string }

func identityOf(e *wire.AuditEntry) identity { return identity{e.At, e.RequestID, e.Action, e.Target} }

// Restore appends the entries of an archive that keep selects, and that the log lacks.
// It reads only as many bytes as the log has room for, so that no later entry is pushed out.
func (l *Log) Restore(archive io.Reader, keep func(*wire.AuditEntry) bool) error {
	has := make(map[identity]bool)
	err := l.each(math.MaxUint64, sieve(wire.AuditFilter{}), func(e *entry, _ []byte, _ bool) bool {
		has[identityOf(&e.AuditEntry)] = true
		return true
	})
	if err != nil {
		return err
	}
	l.mu.Lock()
	room := l.opts.FileBytes*int64(l.opts.Files-len(l.first)+1) - l.size
	l.mu.Unlock()
	text, err := io.ReadAll(io.LimitReader(archive, room))
	if err != nil {
		return err
	}
	for _, line := range slices.Backward(slices.Collect(bytes.Lines(text))) {
		var e wire.AuditEntry
		if json.Unmarshal(line, &e) != nil || !keep(&e) || has[identityOf(&e)] { // The limit may have cut the last line.
			continue
		}
		if _, err := l.Append(e); err != nil {
			return err
		}
	}
	return l.Sync()
}
