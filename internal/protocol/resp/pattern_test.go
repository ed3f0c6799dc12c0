package resp

import (
	"strings"
	"testing"
)

func TestPatterns(t *testing.T) {
	keys := []string{"", "a", "ab", "abab", "b", "c", "*", "a*", "]", "-", `\`, "\xff"}
	for p, want := range map[pattern]string{
		"":       "",
		"a":      "a",
		"a*":     "a ab abab a*",
		"*ab":    "ab abab",
		"*a*b*a": "none",
		"??":     "ab a*",
		`a\*`:    "a*",
		"a[*]":   "a*",
		"[a-b]":  "a b",
		"[c-b]":  "b c",
		"[^a-c]": "* ] - \\ \xff",
		`[\]a]`:  "a ]",
		"[ab":    "a b",
		"[]":     "none",
		`\`:      `\`,
		"\xff*":  "\xff",
	} {
		var matching []string
		for _, key := range keys {
			if p.matches(key) {
				matching = append(matching, key)
			}
		}
		if matching == nil {
			matching = []string{"none"}
		}
		if got := strings.Join(matching, " "); got != want {
			t.Errorf("%q matches %q, want %q", p, got, want)
		}
	}
}

// A listing reads only the keys that begin with the prefix.
func FuzzPattern(f *testing.F) {
	f.Add(`a\*[b-c]?*`, "a*bcd")
	f.Add(`a\`, `a\`)
	f.Fuzz(func(t *testing.T, text, key string) {
		if p := pattern(text); p.matches(key) && !strings.HasPrefix(key, p.prefix()) {
			t.Errorf("%q matches %q, which lacks the prefix %q", p, key, p.prefix())
		}
	})
}
