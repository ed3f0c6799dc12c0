package marked

import "testing"

func TestReplace(t *testing.T) {
	const page = "above\n<!-- a:begin -->\nold\n<!-- a:end -->\n<!-- b:begin -->\nkept\n<!-- b:end -->\n"
	got, err := Replace(page, "a", "new\n")
	if want := "above\n<!-- a:begin -->\nnew\n<!-- a:end -->\n<!-- b:begin -->\nkept\n<!-- b:end -->\n"; err != nil || got != want {
		t.Errorf("%q, %v", got, err)
	}
	_, part, _, err := Between(page, "b")
	if part != "kept\n" || err != nil {
		t.Errorf("%q, %v", part, err)
	}
	for _, bad := range []string{"", "# Title\n", "<!-- a:begin -->\n", "<!-- a:end --><!-- a:begin -->\n"} {
		if got, err := Replace(bad, "a", "new"); err == nil || got != "" {
			t.Errorf("%q became %q", bad, got)
		}
	}
}
