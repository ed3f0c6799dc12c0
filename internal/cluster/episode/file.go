package episode

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/platform/atomicfile"
)

// FileName is the name of the file in the data directory. It has one JSON object on each line: the
// header of a policy's part, followed by the episodes of that part.
const FileName = "denials.jsonl"

// line is an episode if it has an agent, and a header otherwise.
type line struct {
	Tenant    string `json:"tenant,omitempty"`
	Policy    string `json:"policy,omitempty"`
	LostUntil int64  `json:"lost_until,omitempty"`

	Agent   []byte   `json:"agent,omitempty"` // A name need not be UTF-8.
	Limit   string   `json:"limit,omitempty"`
	Cause   string   `json:"cause,omitempty"`
	Deleted crdt.HLC `json:"deleted,omitempty"`
	Series  Series   `json:"series,omitzero"`
	First   int64    `json:"first,omitempty"`
	Last    int64    `json:"last,omitempty"`
	Count   uint64   `json:"count,omitempty"`
	Tokens  int64    `json:"tokens,omitempty"`
	Money   int64    `json:"money,omitempty"`
	Spans   []span   `json:"spans,omitempty"`
}

// File keeps a table on the disk. Only one goroutine may use it at a time.
type File struct {
	Path  string
	Table *Table

	saved uint64 // Table.changes
}

// Load adds the saved episodes to the table. After an error, the table has those before the damage.
func (f *File) Load() error {
	in, err := os.Open(f.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	if err := f.Table.read(in); err != nil {
		return fmt.Errorf("%s: %w", f.Path, err)
	}
	return nil
}

func (t *Table) read(in io.Reader) error {
	var header line
	lines := bufio.NewScanner(in)
	for lines.Scan() {
		var l line
		if err := json.Unmarshal(lines.Bytes(), &l); err != nil {
			return err
		}
		if len(l.Agent) == 0 {
			header = l
			t.noteLoss(&header)
			continue
		}
		t.Add(&Episode{
			Key: Key{
				Tenant: header.Tenant, Policy: header.Policy, Agent: string(l.Agent), Limit: l.Limit, Cause: l.Cause, Deleted: l.Deleted,
				Series: l.Series,
			},
			First: l.First, Last: l.Last, Count: l.Count, Tokens: l.Tokens, Money: l.Money, spans: l.Spans,
		})
	}
	return lines.Err()
}

func (t *Table) noteLoss(header *line) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.partOf(header.Tenant, header.Policy)
	p.lostUntil = max(p.lostUntil, header.LostUntil)
}

// Save replaces the file if the table has changed.
func (f *File) Save() error {
	lines, changes := f.Table.linesAfter(f.saved)
	if changes == f.saved {
		return nil
	}
	err := atomicfile.Stream(f.Path, 0o600, func(w io.Writer) error {
		buffered := bufio.NewWriter(w)
		out := json.NewEncoder(buffered)
		for i := range lines {
			if err := out.Encode(&lines[i]); err != nil {
				return err
			}
		}
		return buffered.Flush()
	})
	if err == nil {
		f.saved = changes
	}
	return err
}

// linesAfter copies the table, unless it has had no change since a number of changes.
func (t *Table) linesAfter(known uint64) (lines []line, changes uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.changes == known {
		return nil, known
	}
	lines = make([]line, 0, t.size+len(t.tenants))
	for _, of := range t.tenants {
		for _, p := range of.parts {
			lines = append(lines, line{Tenant: p.tenantName, Policy: p.policy, LostUntil: p.lostUntil})
			for e := p.oldest; e != nil; e = e.next {
				lines = append(lines, line{
					Agent: []byte(e.Agent), Limit: e.Limit, Cause: e.Cause, Deleted: e.Deleted, Series: e.Series,
					First: e.First, Last: e.Last, Count: e.Count, Tokens: e.Tokens, Money: e.Money, Spans: slices.Clone(e.spans),
				})
			}
		}
	}
	return lines, t.changes
}
