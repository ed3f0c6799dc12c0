package antientropy

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/openclaw/clawd/crdt"
)

// flushes returns the pushes of a run that keeps changing a few keys. Some pages are lost.
func flushes(chance *rand.Rand) (pages []*Page) {
	var seq uint64
	for session := range uint64(20) {
		g := Pager{Head: Page{From: 1, Run: crdt.Run{Origin: 1, Node: 1}, Session: session, FromSeq: seq}, Rows: 3}
		g.Emit = func(p *Page) error {
			if chance.IntN(50) > 0 {
				pages = append(pages, new(*p))
			}
			return nil
		}
		var entries []crdt.Entry
		for _, key := range chance.Perm(8)[:chance.IntN(8)] {
			seq++
			entries = append(entries, crdt.Entry{Kind: crdt.KindBucket, Key: strconv.Itoa(key), Row: crdt.Row{Birth: session / 10, Seq: seq}})
		}
		_ = g.Cut(entries)
		_ = g.Close(seq, int64(session))
	}
	return pages
}

func outcomeOf(pages []*Page) (Vector, map[string]uint64) {
	r, rows := NewReceiver(nil), make(map[string]uint64)
	for _, p := range pages {
		if r.Admit(p) != nil {
			continue
		}
		for _, e := range p.Entries {
			rows[fmt.Sprint(e.Key, "/", e.Row.Birth)] = e.Seq()
		}
		r.Done(p)
	}
	return r.Vector(1), rows
}

func TestCondensedPagesHaveTheSameEffect(t *testing.T) {
	shortened := 0
	for seed := range uint64(500) {
		pages := flushes(rand.New(rand.NewPCG(seed, 0)))
		wantVector, wantRows := outcomeOf(pages)
		sent := seed % 4 // a backlog may begin within a session
		condensed, isShorter := Condense(pages[sent:])
		if vector, rows := outcomeOf(slices.Concat(pages[:sent], condensed)); vector != wantVector || !maps.Equal(rows, wantRows) {
			t.Fatalf("seed %d: %v and %v, want %v and %v", seed, vector, rows, wantVector, wantRows)
		}
		if isShorter {
			shortened++
		}
	}
	if shortened < 400 {
		t.Errorf("only %d of 500 backlogs became shorter", shortened)
	}
}
