package resp

import "strings"

// pattern selects the keys of SCAN and KEYS. It has the wildcards * and ?, classes such as [a-c]
// and [^ab], and a backslash before a byte that stands for itself.
type pattern string

// prefix returns the start of all keys that match.
func (p pattern) prefix() string {
	var start []byte
	for i := 0; i < len(p) && !strings.ContainsRune("*?[", rune(p[i])); i++ {
		if p[i] == '\\' && i+1 < len(p) {
			i++
		}
		start = append(start, p[i])
	}
	return string(start)
}

// matches takes at most len(p)·len(key) steps. After a mismatch, only the last * has to take one
// more byte, because the earliest match of everything before it is sufficient.
func (p pattern) matches(key string) bool {
	rest := p
	var afterStar pattern
	resume := -1 // where the key continues after the last *
	for at := 0; at < len(key); {
		if rest != "" && rest[0] == '*' {
			rest = rest[1:]
			afterStar, resume = rest, at
			continue
		}
		if next, ok := rest.matchByte(key[at]); ok {
			rest = next
			at++
			continue
		}
		if resume < 0 {
			return false
		}
		resume++
		rest, at = afterStar, resume
	}
	return strings.Trim(string(rest), "*") == ""
}

// matchByte compares a byte with the first element of a pattern, and returns the other elements.
func (p pattern) matchByte(b byte) (rest pattern, ok bool) {
	switch {
	case p == "":
		return "", false
	case p[0] == '?':
		return p[1:], true
	case p[0] == '[':
		return p[1:].matchClass(b)
	case p[0] == '\\' && len(p) > 1:
		return p[2:], p[1] == b
	}
	return p[1:], p[0] == b
}

// matchClass is matchByte after the [ of a class. As in Redis, the end of the pattern closes a class.
func (p pattern) matchClass(b byte) (rest pattern, ok bool) {
	negated := p != "" && p[0] == '^'
	if negated {
		p = p[1:]
	}
	for p != "" && p[0] != ']' {
		low, high, length := p[0], p[0], 1
		switch {
		case p[0] == '\\' && len(p) > 1:
			low, high, length = p[1], p[1], 2
		case len(p) > 2 && p[1] == '-':
			low, high, length = min(p[0], p[2]), max(p[0], p[2]), 3
		}
		ok = ok || low <= b && b <= high
		p = p[length:]
	}
	return p[min(1, len(p)):], ok != negated
}
