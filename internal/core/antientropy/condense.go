package antientropy

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
)

// On a slow link, pushes pile up at the sender, and most of them repeat the rows of the same busy
// keys. A row contains its earlier counts, so only its newest state has to travel.
//
// Suppose that three pushes from A wait for B, with the seqs 11, 12 and 13, and with 5, 7 and 9
// tokens in the same row. Condense makes one session from 10 to 13, which has only the row with 9.
// The invariant is that the receiver ends with the same data and the same vector. So Condense
// joins only complete sessions that follow each other without a gap. Across a gap, the joined
// session would move the vector past changes that it does not carry.

// Condense joins consecutive sessions of one run into one, with only the newest state of each key.
// The receiver then gets what one longer flush would have pushed. Condense leaves sessions as they
// are if it saves less than a quarter of their entries, because short ones move the vector sooner.
func Condense(pages []*Page) (condensed []*Page, isShorter bool) {
	for len(pages) > 0 {
		n := max(wholeSessions(pages), 1)
		joined := join(pages[:n])
		if joined == nil {
			joined = pages[:n]
		} else {
			isShorter = true
		}
		condensed = append(condensed, joined...)
		pages = pages[n:]
	}
	return condensed, isShorter
}

// wholeSessions counts the first pages that form complete sessions without a gap.
func wholeSessions(pages []*Page) (n int) {
	for i, p := range pages {
		// A session is a series of pages from the seq FromSeq, of which only the last is Complete,
		// and moves the receiver's vector to Upto. AfterSeq is the seq after which one page begins.
		follows := p.AfterSeq == p.FromSeq
		switch {
		case i == 0:
		case pages[i-1].Complete:
			follows = follows && p.FromSeq == pages[i-1].Upto
		default:
			follows = p.Session == pages[i-1].Session && p.AfterSeq == pages[i-1].LastSeq()
		}
		exceedsItsEnd := p.Complete && p.LastSeq() > p.Upto
		if !follows || exceedsItsEnd || p.Run.Origin != pages[0].Run.Origin {
			break
		}
		if p.Complete {
			n = i + 1
		}
	}
	return n
}

// join returns one session for several, or nil if that saves too little.
func join(pages []*Page) (joined []*Page) {
	type identity struct {
		kind  crdt.Kind
		key   string
		birth uint64 // a row that began again does not include its earlier counts
	}
	seen := make(map[identity]bool)
	var newest []crdt.Entry
	all := 0
	for _, p := range slices.Backward(pages) {
		all += len(p.Entries)
		for _, e := range slices.Backward(p.Entries) {
			if id := (identity{e.Kind, e.Key, e.Row.Birth}); !seen[id] {
				seen[id] = true
				newest = append(newest, e)
			}
		}
	}
	if len(pages) == 1 || 4*len(newest) >= 3*all {
		return nil
	}
	slices.Reverse(newest)
	last := pages[len(pages)-1]
	g := Pager{
		Head: Page{Cluster: last.Cluster, From: last.From, Clock: last.Clock, Run: last.Run, Session: last.Session, FromSeq: pages[0].FromSeq},
		Emit: func(p *Page) error {
			joined = append(joined, new(*p))
			return nil
		},
	}
	_ = g.Cut(newest) // Emit does not fail
	_ = g.Close(last.Upto, last.Stable)
	return joined
}
