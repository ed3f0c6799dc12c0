package wire

import "testing"

// A spreadsheet must not evaluate the name of an agent or a model.
func TestNamesThatLookLikeFormulasAreText(t *testing.T) {
	for name, want := range map[string]string{
		"=1+1": "'=1+1", "+1": "'+1", "-1+1": "'-1+1", "@SUM(1)": "'@SUM(1)", "＝1": "'＝1", "gpt-4o": "gpt-4o", "a=1": "a=1", "": "",
		"\xff": "\xff",
	} {
		if got := textCell(name); got != want {
			t.Errorf("%q is written as %q, want %q", name, got, want)
		}
	}
}
