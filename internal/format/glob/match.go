package glob

import "strings"

const wildcards = "*?"

// IsPattern reports whether s contains a wildcard.
func IsPattern(s string) bool { return strings.ContainsAny(s, wildcards) }

// Prefix returns the part of a pattern before its first wildcard, with which all matching names begin.
func Prefix(pattern string) string {
	if i := strings.IndexAny(pattern, wildcards); i >= 0 {
		return pattern[:i]
	}
	return pattern
}

// Includes reports whether the pattern matches every name that inner matches. It errs on the side of false.
func Includes(pattern, inner string) bool {
	// As text, a wildcard of inner can only be matched by a wildcard. That is wrong only for a '?' in the place of a '*'.
	return pattern == inner || (!strings.Contains(pattern, "?") || !strings.Contains(inner, "*")) && Match(pattern, inner)
}

// Match reports whether the pattern matches the whole name: '*' matches any sequence of bytes,
// including the empty one, '/' and ':'; '?' matches one byte. It takes at most
// len(pattern)·len(name) steps: after a mismatch, only the last '*' has to match one byte more,
// because the earliest match of everything before it is sufficient.
func Match(pattern, name string) bool {
	var p, n int
	star, resume := -1, 0
	for n < len(name) {
		switch {
		case p < len(pattern) && pattern[p] == '*':
			star, resume = p, n
			p++
		case p < len(pattern) && (pattern[p] == '?' || pattern[p] == name[n]):
			p++
			n++
		case star >= 0:
			resume++
			p, n = star+1, resume
		default:
			return false
		}
	}
	return strings.Trim(pattern[p:], "*") == ""
}
