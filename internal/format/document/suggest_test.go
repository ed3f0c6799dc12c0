package document

import (
	"slices"
	"testing"
)

func TestEditDistance(t *testing.T) {
	for _, tc := range []struct {
		a, b string
		want int
	}{{"", "", 0}, {"a", "", 1}, {"", "ab", 2}, {"data_dir", "datadir", 1}, {"data_dir", "data_dri", 1}, {"kitten", "sitting", 3}} {
		if got := EditDistance(tc.a, tc.b); got != tc.want {
			t.Errorf("%q to %q: got %d, want %d", tc.a, tc.b, got, tc.want)
		}
	}
}

func TestSuggest(t *testing.T) {
	known := []string{"id", "capacity", "interval_seconds", "max_calls", "max_holds"}
	for name, want := range map[string]string{
		"capcity": ` (did you mean "capacity"?)`, "IntervalSeconds": ` (did you mean "interval_seconds"?)`, "to": "", "x": "", "colour": "", "ID": ` (did you mean "id"?)`,
		"burst": ` (did you mean "capacity"?)`, "interval": ` (did you mean "interval_seconds"?)`, "slots": ` (did you mean "max_calls"?)`,
	} {
		if got := Suggest(name, slices.Values(known)); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}
