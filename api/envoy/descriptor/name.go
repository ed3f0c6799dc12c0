// Package descriptor names the agent of a descriptor of Envoy: domain/key=value/key=value. The names are a format: consumption
// is stored under them. All functions are safe for concurrent use.
package descriptor

import (
	"crypto/sha256"
	"encoding/base64"
	"strings"
)

// Reserved begins the keys of entries that are instructions to clawd, and not part of a name.
const Reserved = "clawd."

// Append appends a domain, a key or a value to a name. It percent-encodes separators, wildcards and all but printable ASCII,
// so that no value can look like another descriptor or make a name invalid.
func Append[T string | []byte](name []byte, part T) []byte {
	const hex = "0123456789ABCDEF"
	for i := range len(part) {
		switch c := part[i]; {
		case c < ' ', c > '~', c == '/', c == '=', c == '%', c == '*', c == '?':
			name = append(name, '%', hex[c>>4], hex[c&15])
		default:
			name = append(name, c)
		}
	}
	return name
}

// AppendEntry appends an entry to a name.
func AppendEntry[T string | []byte](name []byte, key, value T) []byte {
	name = Append(append(name, '/'), key)
	return Append(append(name, '='), value)
}

// hashBytes is the length of a hash in a name, with its mark.
const hashBytes = 24

// Shorten returns a name of bounded length for a longer one. Clients choose values such as paths, so a long one must
// neither cause an error, which Envoy allows by default, nor escape its policy. The result is therefore the pattern of
// the policy with a hash in place of the first '*'; without a pattern, it is the beginning of the name with a hash. If
// the pattern leaves no room for the whole hash, long names may share a limit.
func Shorten(name, pattern string, most int) string {
	if pattern == "" {
		pattern = name[:most-hashBytes] + "*"
	}
	sum := sha256.Sum256([]byte(name))
	hash := "%~" + base64.RawURLEncoding.EncodeToString(sum[:]) // Append never writes "%~"
	return fillWildcards.Replace(strings.Replace(pattern, "*", hash[:min(hashBytes, most-len(pattern)+1)], 1))
}

var fillWildcards = strings.NewReplacer("*", "%", "?", "%")
