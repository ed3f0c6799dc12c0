package main

import (
	"bytes"
	"regexp"
	"strings"

	"github.com/spf13/pflag"

	"github.com/openclaw/clawd/internal/format/textfile"
	"github.com/openclaw/clawd/internal/net/pki"
)

// redactor removes secrets from text: known ones, and text that looks like a secret.
type redactor struct{ known [][]byte }

// redacted replaces a secret.
const redacted = "[REDACTED]"

// minSecretLen prevents the redactor from removing short words everywhere.
const minSecretLen = 8

// secretFiles are the settings that name files with secrets.
var secretFiles = []string{"gossip-key-file", "peer-secret-file", "peer-key-file", "admin-key-file", "tls-key-file", "webhook-secret-file"}

// newRedactor knows the user's API key and the contents of the configured secret files that it
// can read.
func newRedactor(cfg *config) *redactor {
	r := &redactor{}
	r.add(apiKey())
	cfg.visitSettings(func(f *pflag.Flag) {
		for _, name := range secretFiles {
			if f.Name != name || f.Value.String() == "" {
				continue
			}
			content, err := textfile.Read(f.Value.String(), pki.MaxPEMFile)
			if err != nil {
				continue
			}
			if value, err := textfile.Value(content); err == nil {
				content = []byte(value)
			}
			for line := range strings.Lines(string(content)) {
				r.add(line)
			}
		}
	})
	return r
}

func (r *redactor) add(secret string) {
	if secret = strings.TrimSpace(secret); len(secret) >= minSecretLen && !strings.HasPrefix(secret, "-----") {
		r.known = append(r.known, []byte(secret))
	}
}

// secretPatterns match text that looks like a secret; the first group is kept.
var secretPatterns = []*regexp.Regexp{
	regexp.MustCompile(`(ock_[0-9a-f]{16})_[A-Za-z0-9_-]+`), // an API key; the first part is its public ID
	regexp.MustCompile(`(?i)(bearer\s+)[A-Za-z0-9._~+/=-]{4,}`),
	regexp.MustCompile(`(?i)((?:password|passwd|secret|token|api[_-]?key|x-clawd-signature)["']?\s*[=:]\s*["']?)[^\s"',}]{4,}`),
	regexp.MustCompile(`(?s)(-----BEGIN [A-Z ]*PRIVATE KEY-----).*?(?:-----END [A-Z ]*PRIVATE KEY-----|\z)`),
	regexp.MustCompile(`(AKIA[0-9A-Z]{4})[0-9A-Z]{12}`),
	regexp.MustCompile(`(?i)(webhook[_-]url\W+(?:value\W+)?https?://[^/?\s]+[/?])[^\s"']+`), // receivers put tokens into the path
	regexp.MustCompile(`(://[^/\s:@]+:)[^/\s@]+@`),                                          // a password in a URL
}

func (r *redactor) clean(text []byte) []byte {
	for _, secret := range r.known {
		text = bytes.ReplaceAll(text, secret, []byte(redacted))
	}
	for _, shape := range secretPatterns {
		text = shape.ReplaceAll(text, []byte("${1}"+redacted))
	}
	return text
}
