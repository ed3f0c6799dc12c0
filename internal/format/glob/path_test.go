package glob

import "testing"

func TestPathsMatchSegmentBySegment(t *testing.T) {
	entries := []Entry[string]{{Pattern: "u=*", Name: "0", Value: "plain"}}
	for _, p := range []string{"u=*", "u=*/p=*", "u=*/p=a*", "u=*/p=a*z", "u=*/p=ab", "u=v*/p=*"} {
		entries = append(entries, Entry[string]{Pattern: p, Path: true, Name: p, Value: p})
	}
	table := NewTable(entries)
	for name, want := range map[string]string{
		"u=1": "u=*", "u=1/p=x": "u=*/p=*", "u=1/p=ax": "u=*/p=a*", "u=1/p=axz": "u=*/p=a*z", "u=1/p=ab": "u=*/p=ab",
		"u=vip/p=ab": "u=v*/p=*", "u=1/p=x/q=y": "plain",
	} {
		if got, _, _ := table.Lookup(name); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}
