package wire

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// forbiddenInName matches what no name may contain: a control character, or an API key.
var forbiddenInName = regexp.MustCompile(`\p{Cc}|ock_[0-9a-f]{16}_`)

// FitAgent returns a valid name of an agent for any key, such as the path of a request. An invalid
// key keeps its beginning, so that patterns still match, and gets a hash. The SDKs have the same rule.
func FitAgent(key string) string {
	const maxBytes, keptBytes = 128, 90
	kept := key
	if at := forbiddenInName.FindStringIndex(key); at != nil {
		kept = key[:at[0]]
	} else if len(key) <= maxBytes && utf8.ValidString(key) && key != "" && key != "." && key != ".." {
		return key
	}
	if at := strings.IndexFunc(kept, func(r rune) bool { return r > '~' }); at >= 0 {
		kept = kept[:at]
	}
	sum := sha256.Sum256([]byte(key))
	return fmt.Sprintf("%.*s~%x", keptBytes, kept, sum[:16])
}
