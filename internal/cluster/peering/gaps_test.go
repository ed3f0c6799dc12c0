package peering

import (
	"testing"
)

func TestAStormOfGapsTriggersAConsistencyCheck(t *testing.T) {
	t.Parallel()
	g := NewGaps(3)
	for i := range int64(3) {
		select {
		case <-g.Storm:
			t.Fatalf("%d gaps are a storm", i)
		default:
		}
		g.Add(1, 1+i)
	}
	select {
	case <-g.Storm:
	default:
		t.Fatal("3 gaps are no storm")
	}
	if ids := g.Take(); len(ids) != 1 || ids[0] != 1 || len(g.Take()) != 0 {
		t.Errorf("gaps of %v", ids)
	}
}
