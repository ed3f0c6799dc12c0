package glob

import (
	"cmp"
	"strings"
)

// MatchPath is Match for each segment between slashes: no wildcard matches '/'.
func MatchPath(pattern, name string) bool {
	for {
		p, patternRest, patternGoesOn := strings.Cut(pattern, "/")
		n, nameRest, nameGoesOn := strings.Cut(name, "/")
		if patternGoesOn != nameGoesOn || !Match(p, n) {
			return false
		}
		if !nameGoesOn {
			return true
		}
		pattern, name = patternRest, nameRest
	}
}

// ComparePaths orders patterns as a walk down a tree tries them. The first segment that differs decides: one without a wildcard
// comes first, then the longer literal prefix, then the longer segment.
func ComparePaths(a, b string) int {
	for a != "" || b != "" {
		var x, y string
		x, a, _ = strings.Cut(a, "/")
		y, b, _ = strings.Cut(b, "/")
		if x != y {
			// As an unsigned number, the -1 of a segment without a wildcard is the greatest.
			prefixX, prefixY := uint(strings.IndexAny(x, wildcards)), uint(strings.IndexAny(y, wildcards))
			return cmp.Or(cmp.Compare(prefixY, prefixX), cmp.Compare(len(y), len(x)), strings.Compare(x, y))
		}
	}
	return 0
}
