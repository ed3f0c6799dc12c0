package access

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"unsafe"
)

const (
	keyPrefix = "ock_"
	idLen     = 16 // hex digits
	secretLen = 43 // base64url of 32 bytes
	keyLen    = len(keyPrefix) + idLen + 1 + secretLen
)

// ErrMalformedKey reports text that does not have the form of an API key.
var ErrMalformedKey = errors.New("is not an API key: want ock_, 16 hex digits, _ and 43 characters")

// Secret is a complete API key. Only its creator sees it, once.
type Secret struct{ text string }

// NewSecret creates a key.
func NewSecret(random io.Reader) (Secret, error) {
	var b [8 + 32]byte
	if _, err := io.ReadFull(random, b[:]); err != nil {
		return Secret{}, fmt.Errorf("create an API key: %w", err)
	}
	return Secret{keyPrefix + hex.EncodeToString(b[:8]) + "_" + base64.RawURLEncoding.EncodeToString(b[8:])}, nil
}

// ParseSecret parses a key in the form in which it was shown.
func ParseSecret(text string) (Secret, error) {
	_, secret, ok := split([]byte(text))
	for _, c := range secret {
		ok = ok && urlSafe[c]
	}
	if !ok {
		return Secret{}, ErrMalformedKey
	}
	return Secret{text}, nil
}

// Reveal returns the key as clients send it.
func (s Secret) Reveal() string { return s.text }

// String hides the secret from logs.
func (s Secret) String() string { return s.Prefix() + "_…" }

// ID names the key in listings and logs.
func (s Secret) ID() string { return s.text[len(keyPrefix) : len(keyPrefix)+idLen] }

// Prefix is the start of the key, by which its owner recognises it.
func (s Secret) Prefix() string { return PrefixOf(s.ID()) }

// Hash returns the stored hash of the secret.
func (s Secret) Hash() [sha256.Size]byte { return sha256.Sum256([]byte(s.text[keyLen-secretLen:])) }

// Fingerprint identifies a key without revealing it. A file of keys can contain fingerprints, so that a reader of
// the file cannot use the keys.
type Fingerprint struct {
	id   string
	hash [sha256.Size]byte
}

// Fingerprint returns the fingerprint of the key.
func (s Secret) Fingerprint() Fingerprint { return Fingerprint{s.ID(), s.Hash()} }

const fingerprintHash = ":sha256:"

// String is the form that ParseFingerprint reads: ock_, the id, :sha256: and the hash.
func (f Fingerprint) String() string { return PrefixOf(f.id) + fingerprintHash + HashText(f.hash) }

// ParseFingerprint parses a fingerprint, or returns that of a key.
func ParseFingerprint(text string) (f Fingerprint, err error) {
	prefix, hash, found := strings.Cut(text, fingerprintHash)
	if !found {
		s, err := ParseSecret(text)
		if err != nil {
			return f, err
		}
		return s.Fingerprint(), nil
	}
	f.id = strings.TrimPrefix(prefix, keyPrefix)
	r := KeyRecord{Hash: hash}
	if f.hash, err = r.hash(); err != nil || PrefixOf(f.id) != prefix || !ValidID(f.id) {
		return f, errors.New("is not the fingerprint of an API key: want ock_, 16 hex digits, :sha256: and 64 hex digits")
	}
	return f, nil
}

// publicPart matches the beginning of an API key or of a pass, which is no secret.
const publicPart = `(ock(?:_|%5[Ff])[0-9a-fA-F]{16}|` + passPrefix + `[0-9]{10})`

// secrets finds API keys and passes of an owner, also if they are cut off or their underscores are percent-encoded. The group is
// the public part.
var secrets = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(publicPart + `(?:_|%5[Ff])(?:[A-Za-z0-9_-]|%5[Ff]|%2[Dd]){8,}`)
})

// mayContainSecret rules out nearly all texts much faster than the regular expression. Each request
// passes it. It searches for the last characters of the prefixes, because their first letter is in
// every member name such as "tokens", and a search is only fast while it finds nothing.
func mayContainSecret(text string) bool {
	return len(text) > len(keyPrefix)+idLen && (hasPrefixBefore(text, '_') || hasPrefixBefore(text, '%'))
}

// hasPrefixBefore reports whether a separator in text follows the word with which a key or a pass begins.
func hasPrefixBefore(text string, separator byte) bool {
	for {
		at := strings.IndexByte(text, separator)
		if at < 0 {
			return false
		}
		before := text[:at]
		if strings.HasSuffix(before, keyPrefix[:len(keyPrefix)-1]) || strings.HasSuffix(before, passPrefix[:len(passPrefix)-1]) {
			return true
		}
		text = text[at+1:]
	}
}

// ContainsSecret reports whether text contains the secret of an API key, or a part of it.
func ContainsSecret(text string) bool { return mayContainSecret(text) && secrets().MatchString(text) }

// Mask replaces the secret of each API key in text. The public ID stays.
func Mask(text string) string {
	if !mayContainSecret(text) {
		return text
	}
	return secrets().ReplaceAllString(text, "${1}"+maskedSecret)
}

// MaskBytes is Mask for a body. It returns the body itself unless that has a secret.
func MaskBytes(body []byte) []byte {
	if !mayContainSecret(unsafe.String(unsafe.SliceData(body), len(body))) { //nolint:gosec // only read, and not kept
		return body
	}
	return secrets().ReplaceAll(body, []byte("${1}"+maskedSecret))
}

// maskedSecret takes the place of a secret.
const maskedSecret = "_…"

var maskedKeys = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(publicPart + maskedSecret) })

// HadSecret reports whether text contains a secret, or did so before it was masked.
func HadSecret(text string) bool {
	return mayContainSecret(text) && (secrets().MatchString(text) || maskedKeys().MatchString(text))
}

// PrefixOf returns the start of the key with the ID.
func PrefixOf(id string) string { return keyPrefix + id }

// ValidID reports whether text has the form of a key ID.
func ValidID(text string) bool {
	_, ok := parseID([]byte(text))
	return ok && len(text) == idLen
}

// split parses a key without allocating. It does not check the characters of the secret: the hash does.
func split(token []byte) (id uint64, secret []byte, ok bool) {
	if len(token) != keyLen || string(token[:len(keyPrefix)]) != keyPrefix || token[len(keyPrefix)+idLen] != '_' {
		return 0, nil, false
	}
	id, ok = parseID(token[len(keyPrefix) : len(keyPrefix)+idLen])
	return id, token[keyLen-secretLen:], ok
}

func parseID(text []byte) (id uint64, ok bool) {
	if len(text) != idLen {
		return 0, false
	}
	for _, c := range text {
		switch {
		case c >= '0' && c <= '9':
			id = id<<4 | uint64(c-'0')
		case c >= 'a' && c <= 'f':
			id = id<<4 | uint64(c-'a'+10)
		default:
			return 0, false
		}
	}
	return id, true
}

var urlSafe = func() (t [256]bool) {
	for _, c := range "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_" {
		t[c] = true
	}
	return t
}()

// same compares two secrets in constant time.
func same(a *[secretLen]byte, b []byte) bool {
	if len(b) != secretLen {
		return false
	}
	var diff uint64
	for i := 0; i+8 <= secretLen; i += 8 {
		diff |= binary.LittleEndian.Uint64(a[i:]) ^ binary.LittleEndian.Uint64(b[i:])
	}
	diff |= binary.LittleEndian.Uint64(a[secretLen-8:]) ^ binary.LittleEndian.Uint64(b[secretLen-8:])
	return diff == 0
}
