package antientropy

import "github.com/openclaw/clawd/crdt"

// Pager cuts the changes of one run into the pages of one session. The changes must come from one
// consistent view, in ascending order of their seqs.
//
// Each page names the last seq of the page before it, so that the receiver notices a lost one. The
// complete page tells the receiver that it has the whole range.
type Pager struct {
	// Head has the common fields of all pages.
	Head Page
	// Rows and Bytes bound a page; 0 means MaxPageEntries and 256 KiB.
	Rows, Bytes int
	// Emit takes each page. It must not keep entries that came from Add.
	Emit func(*Page) error

	page  Page
	size  int
	begun bool
}

const defaultPageBytes = 256 << 10

// Add adds an entry to the session.
func (g *Pager) Add(e crdt.Entry) error {
	if err := g.makeRoom(&e); err != nil {
		return err
	}
	g.page.Entries = append(g.page.Entries, e)
	return nil
}

// Cut takes the place of Add if all entries of the session are in one list. The pages are parts of
// that list, so Emit may keep them.
func (g *Pager) Cut(entries []crdt.Entry) error {
	for i := range entries {
		if err := g.makeRoom(&entries[i]); err != nil {
			return err
		}
		first := i - len(g.page.Entries)
		g.page.Entries = entries[first : i+1 : i+1]
	}
	return nil
}

// makeRoom emits the page if another entry does not fit, and counts the size of that entry.
func (g *Pager) makeRoom(e *crdt.Entry) error {
	g.begin()
	size := len(e.Key) + len(e.Register.Value) + 24
	if len(g.page.Entries) >= g.rows() || g.size+size > g.bytes() {
		if err := g.Pause(); err != nil {
			return err
		}
	}
	g.size += size
	return nil
}

// Pause emits the entries that were added, and leaves the session open.
func (g *Pager) Pause() error {
	if len(g.page.Entries) == 0 {
		return nil
	}
	if err := g.Emit(&g.page); err != nil {
		return err
	}
	g.next()
	return nil
}

// Close ends the session: the receiver then has all changes up to the seq upto, and up to the time
// stable, in unix ms by the clock of the run.
func (g *Pager) Close(upto uint64, stable int64) error {
	g.begin()
	g.page.Complete = true
	g.page.Upto = upto
	g.page.Stable = stable
	return g.Emit(&g.page)
}

func (g *Pager) begin() {
	if !g.begun {
		g.begun = true
		g.page = g.Head
		g.page.AfterSeq = g.Head.FromSeq
	}
}

func (g *Pager) next() {
	after := g.page.LastSeq()
	entries := g.page.Entries[:0]
	g.page = g.Head
	g.page.AfterSeq = after
	g.page.Entries = entries
	g.size = 0
}

func (g *Pager) rows() int {
	if g.Rows > 0 && g.Rows < MaxPageEntries {
		return g.Rows
	}
	return MaxPageEntries
}

func (g *Pager) bytes() int {
	if g.Bytes > 0 {
		return g.Bytes
	}
	return defaultPageBytes
}
