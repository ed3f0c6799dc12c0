package rights

import (
	"encoding/json"
	"testing"
)

// followRoster makes all nodes adopt a roster of them, and agree on it.
func followRoster(version uint64, from int64, nodes ...*Rosters) {
	next := Roster{Version: version, From: from, First: version == 1}
	for _, r := range nodes {
		next.Nodes = append(next.Nodes, r.own.Node)
	}
	for _, r := range nodes {
		r.Adopt(1, next)
		r.Serve()
	}
	exchangeDeclarations(nodes...)
}

func exchangeDeclarations(nodes ...*Rosters) {
	for range 2 {
		for _, r := range nodes {
			own := r.Declaration(1)
			r.Saved(&own)
			for _, o := range nodes {
				o.Hear(1, own)
			}
		}
	}
}

func TestABudgetKeepsItsPartOverAThousandRosters(t *testing.T) {
	const month = 1_000_000
	r := NewRosters(1)
	followRoster(1, 0, r)
	for version := range uint64(1000) {
		followRoster(version+2, month+int64(version+1)*1000, r)
	}
	if part := r.Shares(1).Part(month, 300, 1, 0); part != 300 {
		t.Errorf("the part is %d, expected 300", part)
	}
	if text, err := json.Marshal(r.Declaration(1)); err != nil || len(text) > 32<<10 {
		t.Errorf("the declaration has %d bytes, error %v", len(text), err)
	}
}

func TestOnlyOneRecipientAcceptsAHandover(t *testing.T) {
	for _, firstAccepts := range []bool{false, true} {
		a, b, c := NewRosters(1), NewRosters(2), NewRosters(3)
		followRoster(1, 0, a, b, c)
		for _, r := range []*Rosters{a, b, c} {
			r.Extend(1000)
		}
		exchangeDeclarations(a, b, c)
		handover, ok := a.Handover(1, []uint64{2, 3}, false)
		a.Cede(&handover)
		if !ok || !b.IsRecipient(&handover) || c.IsRecipient(&handover) || a.IsRecipient(&handover) {
			t.Fatalf("node 2 is not the only recipient of %+v", handover)
		}
		if firstAccepts {
			if b.Accept(&handover) {
				t.Error("the recipient may execute a handover before its acceptance is on disk")
			}
			b.Execute(&handover)
		}
		next, _ := b.Handover(1, []uint64{3}, false)
		b.Cede(&next)
		exchangeDeclarations(a, b, c)
		if c.IsRecipient(&handover) == firstAccepts || b.IsRecipient(&handover) {
			t.Errorf("the first recipient has accepted: %v; the second may accept: %v", firstAccepts, c.IsRecipient(&handover))
		}
	}
}

func TestALaterRosterEndsAnInheritedEntitlement(t *testing.T) {
	a, b := NewRosters(1), NewRosters(2)
	followRoster(1, 0, a, b)
	b.Extend(1000)
	exchangeDeclarations(a, b)
	handover, _ := a.Handover(1, []uint64{2}, true)
	b.Accept(&handover)
	b.Execute(&handover)
	b.SetMembers(1, []uint64{2}, []uint64{1})
	followRoster(2, 5000, b)
	for _, start := range []int64{0, 4999, 5000} {
		if part := b.Shares(1).Part(start, 300, 1, 0); part != 300 {
			t.Errorf("the part of the period from %d is %d, expected 300", start, part)
		}
	}
}

// Each change gives the node another position, so that no two entitlements can be joined.
func TestEntitlementsThatBudgetsNeedSurviveAThousandChanges(t *testing.T) {
	const step = 40 * 60_000
	month := monthStart(1_800_000_000_000)
	anchor := month + 300*step + step/4 // of a budget whose month begins on the ninth
	a, b := NewRosters(1), NewRosters(2)
	followRoster(1, 0, a, b)
	for i := range int64(1100) {
		from, nodes := month+(i-50)*step+1, []*Rosters{a, b}
		if from > anchor+dayMS {
			a.NoteStart(anchor)
		}
		for _, r := range nodes {
			r.Extend(from)
			r.Adopt(1, Roster{Version: uint64(i + 2), From: from, Nodes: [][]uint64{{1, 2}, {1}}[i%2]})
		}
		exchangeDeclarations(nodes...)
	}
	for _, start := range []int64{1000, month, month - 9*3600_000, anchor, month + 1040*step} {
		if sum := a.Shares(1).Part(start, 300, 1, 0) + b.Shares(1).Part(start, 300, 1, 0); sum != 300 {
			t.Errorf("the nodes have %d of 300 in the period that begins %d ms after the month", sum, start-month)
		}
	}
}
