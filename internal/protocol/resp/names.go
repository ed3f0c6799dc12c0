package resp

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// A key of Redis is any bytes in one of several databases. The name of an agent or of a key in the store is short and printable. A key
// of database 0 that is a valid name is that name. All others get a name with marks, which begin with a character that Unicode reserves
// for internal use. The name keeps the start of the key, so the prefixes of scopes and policies still match.
const (
	mark         = "\uFDD0"   // two hex digits follow, for a byte that a name cannot have
	markEmpty    = mark + "=" // the whole key
	markDigest   = mark + "#" // replaces the end of a long key by digestDigits of the SHA-256 of the key
	markDatabase = mark + "@" // ends the name with the number of a database above 0

	digestDigits = 32
	databases    = 1 << 16
)

// namespace is a kind of names.
type namespace struct {
	check    func(field, name string) error
	maxBytes int
}

var (
	agentNames = namespace{api.CheckAgent, api.MaxNameBytes}
	storeNames = namespace{api.CheckKey, wire.MaxKeyBytes}
)

// databaseSuffix returns the end of all names in a database.
func databaseSuffix(database int) string {
	if database == 0 {
		return ""
	}
	return markDatabase + strconv.Itoa(database)
}

// databaseOf returns the database of a name. ok is false for a name of the HTTP API that only looks as if it had one.
func databaseOf(name string) (database int, ok bool) {
	_, number, marked := strings.Cut(name, markDatabase)
	if !marked {
		return 0, true
	}
	database, err := strconv.Atoi(number)
	return database, err == nil && database > 0 && database < databases && number == strconv.Itoa(database)
}

// name returns the name of a key in the database with a suffix. The result may share the memory of the key.
func (n *namespace) name(key, suffix string) string {
	plain := key
	if suffix != "" {
		plain += suffix
	}
	// SCAN returns a shortened name, for which it has no key, so that name stands for itself.
	if key != "" && (!strings.Contains(key, mark) || isShortened(key)) && n.check("key", plain) == nil {
		return plain
	}
	room := n.maxBytes - len(suffix)
	public := key[:min(len(key), room+1)]
	if masked := access.Mask(public); masked != public { // listings show names, so they must not contain an API key
		return shortened(escape(public[:commonLength(public, masked)]), key, room) + suffix
	}
	name := escape(public)
	if len(name) > room {
		name = shortened(name, key, room)
	}
	return name + suffix
}

func commonLength(a, b string) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

// plainLength returns how many bytes at the start of a key need no mark.
func plainLength(key string) int {
	for i, r := range key {
		if r < ' ' || r == 0x7f || strings.HasPrefix(key[i:], mark) || r == utf8.RuneError && !strings.HasPrefix(key[i:], "\uFFFD") {
			return i
		}
	}
	return len(key)
}

func escape(key string) string {
	switch key {
	case "":
		return markEmpty
	case ".", "..":
		return mark + "2e" + key[1:]
	}
	var b []byte
	for {
		plain := plainLength(key)
		b = append(b, key[:plain]...)
		if plain == len(key) {
			return string(b)
		}
		b, key = hex.AppendEncode(append(b, mark...), []byte{key[plain]}), key[plain+1:]
	}
}

// shortened returns as much of the start of a name as fits before the digest of its key.
func shortened(name, key string, room int) string {
	sum := sha256.Sum256([]byte(key))
	start, _, _ := strings.Cut(name[:min(len(name), room-len(markDigest)-digestDigits)], mark)
	return strings.ToValidUTF8(start, "") + markDigest + hex.EncodeToString(sum[:digestDigits/2])
}

func isShortened(name string) bool {
	_, digest, _ := strings.Cut(name, mark)
	return len(digest) == 1+digestDigits && digest[0] == '#' && !strings.Contains(digest, mark)
}

// keyOf is the reverse of name. ok is false if the name belongs to another database.
func keyOf(name, suffix string) (key string, ok bool) {
	if name, ok = strings.CutSuffix(name, suffix); !ok || strings.Contains(name, markDatabase) {
		return "", false
	}
	if name == markEmpty {
		return "", true
	}
	parts := strings.Split(name, mark)
	for i, part := range parts[1:] {
		b, err := hex.DecodeString(part[:min(len(part), 2)])
		if err != nil || len(b) == 0 {
			return name, true
		}
		parts[i+1] = string(b) + part[2:]
	}
	return strings.Join(parts, ""), true
}

// namePrefix returns a prefix of the names of all keys in the store that begin with prefix.
func namePrefix(prefix string) string {
	if prefix == "." || prefix == ".." {
		return ""
	}
	return prefix[:plainLength(prefix[:min(len(prefix), wire.MaxKeyBytes/2)])]
}
