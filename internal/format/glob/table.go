package glob

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// Entry is a value for the names that match a pattern. A pattern without a wildcard matches one
// name.
type Entry[T any] struct {
	Pattern string
	// Literal disables the wildcards of the pattern.
	Literal bool
	// Path makes the pattern match by MatchPath. Among patterns with the same literal prefix, such ones come first, in the
	// order of ComparePaths.
	Path bool
	// Name breaks ties between equally specific patterns: the smaller name wins. It should be
	// unique.
	Name  string
	Value T
}

func (e *Entry[T]) matches(name string) bool {
	if e.Path {
		return MatchPath(e.Pattern, name)
	}
	return Match(e.Pattern, name)
}

// Table finds the entry for a name: an exact match, or else the pattern with the longest
// literal prefix, then the fewest wildcards, then the smallest Name. The composed and the decomposed
// Unicode spelling of a name match the same entries.
type Table[T any] struct {
	exact map[string]Entry[T]
	// globs are the patterns by literal prefix, each list in order of precedence; prefixes are
	// the lengths of these prefixes, longest first.
	globs    map[string][]Entry[T]
	prefixes []int
}

// NewTable returns a table of entries.
func NewTable[T any](entries []Entry[T]) *Table[T] {
	t := &Table[T]{exact: make(map[string]Entry[T]), globs: make(map[string][]Entry[T])}
	for _, e := range entries {
		t.insert(e)
	}
	for prefix, list := range t.globs {
		slices.SortFunc(list, comparePrecedence)
		if !slices.Contains(t.prefixes, len(prefix)) {
			t.prefixes = append(t.prefixes, len(prefix))
		}
	}
	slices.SortFunc(t.prefixes, func(a, b int) int { return b - a })
	return t
}

func (t *Table[T]) insert(e Entry[T]) {
	e.Pattern = Composed(e.Pattern)
	if first := strings.IndexAny(e.Pattern, wildcards); first >= 0 && !e.Literal {
		prefix := e.Pattern[:first]
		t.globs[prefix] = append(t.globs[prefix], e)
		return
	}
	if old, ok := t.exact[e.Pattern]; !ok || e.Name < old.Name {
		t.exact[e.Pattern] = e
	}
}

// comparePrecedence orders entries with the same literal prefix.
func comparePrecedence[T any](a, b Entry[T]) int {
	switch {
	case a.Path && b.Path:
		return cmp.Or(ComparePaths(a.Pattern, b.Pattern), strings.Compare(a.Name, b.Name))
	case a.Path:
		return -1
	case b.Path:
		return 1
	}
	return cmp.Or(
		cmp.Compare(countWildcards(a.Pattern), countWildcards(b.Pattern)),
		strings.Compare(a.Name, b.Name),
	)
}

func countWildcards(pattern string) int {
	return strings.Count(pattern, "*") + strings.Count(pattern, "?")
}

// Lookup returns the value for a name. exact reports that the entry matches only this name.
func (t *Table[T]) Lookup(name string) (value T, exact, found bool) {
	for value, exact := range t.All(name) {
		return value, exact, true
	}
	return value, false, false
}

// All yields the values of all matching entries in order of precedence, and whether they match
// only this name. It tries only patterns whose literal prefix matches.
func (t *Table[T]) All(name string) iter.Seq2[T, bool] {
	return func(yield func(value T, exact bool) bool) {
		name := Composed(name) // here, so that All is inlined and the loops over it allocate nothing
		if e, ok := t.exact[name]; ok && !yield(e.Value, true) {
			return
		}
		for _, n := range t.prefixes {
			if n > len(name) {
				continue
			}
			for _, e := range t.globs[name[:n]] {
				if e.matches(name) && !yield(e.Value, false) {
					return
				}
			}
		}
	}
}

// Composed returns s in Unicode normal form C, in which an accented letter is one character. macOS
// and some keyboards write two. ASCII text, the usual case, is only scanned.
func Composed(s string) string {
	for i := range len(s) {
		if s[i] >= utf8.RuneSelf {
			return norm.NFC.String(s)
		}
	}
	return s
}
