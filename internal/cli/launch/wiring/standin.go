package wiring

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
)

// standInMark is part of every stand-in, so that a user who meets one in an error can tell where it comes from.
const standInMark = "clawd-stand-in-"

// keyKind matches the start of a key, from which programs tell its provider and its kind.
var keyKind = regexp.MustCompile(`^(sk-(ant-[a-z]{3,5}\d\d-|or-v1-|proj-)?|AIza|gsk_|xai-)`)

// Claude Code asks its user to approve each key, and remembers the approval by the last approvedLength characters. The keys of
// Anthropic have more than longKey characters, so the rest stays far too long to guess.
const approvedLength, longKey = 20, 80

// StandIn returns the text that a program gets in place of a key. It is the same in every run.
func StandIn(key string) string {
	sum := sha256.Sum256([]byte(standInMark + key))
	text := keyKind.FindString(key) + standInMark + hex.EncodeToString(sum[:16])
	if strings.HasPrefix(key, "sk-ant-") && len(key) > longKey {
		text += key[len(key)-approvedLength:]
	}
	return text
}

// HasStandIn reports whether a text contains the stand-in of any key.
func HasStandIn(text string) bool { return strings.Contains(text, standInMark) }

// Keyring has the keys of the user's environment by their stand-ins.
type Keyring map[string]string

// NewKeyring maps stand-ins to the providers' keys in the user's environment.
func NewKeyring(own environ.Variables, all []*Upstream) Keyring {
	keys := Keyring{}
	for _, u := range all {
		for _, name := range u.KeyVariables {
			if key := strings.TrimSpace(own[name]); key != "" {
				keys[StandIn(key)] = key
			}
		}
	}
	return keys
}

// Restore replaces the stand-ins in the headers and the query of a request by their keys, so that the provider gets the key that the
// program has chosen. It reports whether the request had a stand-in.
func (k Keyring) Restore(r *http.Request) (found bool) {
	for text, key := range k {
		for _, values := range r.Header {
			for i, value := range values {
				values[i] = strings.ReplaceAll(value, text, key)
				found = found || values[i] != value
			}
		}
		if strings.Contains(r.URL.RawQuery, text) {
			r.URL.RawQuery = strings.ReplaceAll(r.URL.RawQuery, text, url.QueryEscape(key))
			found = true
		}
	}
	return found
}

func isSecret(text, secret string) bool {
	return subtle.ConstantTimeCompare([]byte(text), []byte(secret)) == 1
}

// IsKey reports whether a text is the key of the run.
func (w *Wiring) IsKey(text string) bool { return isSecret(text, w.Key) }

// IsPassword reports whether a text is the password of the proxy.
func (w *Wiring) IsPassword(text string) bool { return isSecret(text, w.Password) }
