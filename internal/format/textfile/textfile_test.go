package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"pgregory.net/rapid"
)

// encoded returns text in UTF-16.
func encoded(text string, order binary.AppendByteOrder) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

// encodings are the forms in which programs save a text.
var encodings = map[string]func(string) string{
	"UTF-8":              func(s string) string { return s },
	"UTF-8 with a mark":  func(s string) string { return "\ufeff" + s },
	"UTF-16 of Windows":  func(s string) string { return encoded("\ufeff"+s, binary.LittleEndian) },
	"UTF-16, big-endian": func(s string) string { return encoded("\ufeff"+s, binary.BigEndian) },
}

// However a value was saved, it is the same.
func TestValueInEveryForm(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		value := rapid.StringMatching(`[A-Za-z0-9+/=_-]{2,44}( [a-zé🤖]{1,5})?`).Draw(t, "value")
		quote := rapid.SampledFrom([]string{"", `""`, "''", "\u201c\u201d", "\u2018\u2019"}).Draw(t, "quotes")
		text := value
		if runes := []rune(quote); len(runes) == 2 {
			text = string(runes[0]) + value + string(runes[1])
		}
		text = rapid.SampledFrom([]string{"", " ", "\n", "\t"}).Draw(t, "before") + text +
			rapid.SampledFrom([]string{"", "\n", "\r\n", " \n\n", "\u00a0", "\u200b"}).Draw(t, "after")
		encoding := rapid.SampledFrom([]string{"UTF-8", "UTF-8 with a mark", "UTF-16 of Windows", "UTF-16, big-endian"}).Draw(t, "encoding")
		if got, err := Value([]byte(encodings[encoding](text))); err != nil || got != value {
			t.Fatalf("%q in %s: %q %v, want %q", text, encoding, got, err, value)
		}
	})
}

func TestDecode(t *testing.T) {
	const text = "match: \"zoë-*\" # 🤖\r\nname: a\n"
	for name, encode := range encodings {
		if got, err := Decode([]byte(encode(text))); err != nil || string(got) != text {
			t.Errorf("%s: %q %v", name, got, err)
		}
	}
	for content, want := range map[string]string{
		"a\nzo\xeb\n":                "line 2 has bytes that are no character; save the file as UTF-8",
		"a\nb\x00c\n":                "line 2 has a zero byte",
		"\xff\xfea\x00b":             "no character",
		"\xff\xfea\x00\x00\xd8a\x00": "no character",
		"a\x00b\x00":                 "save the file as UTF-8",
		"\x30\x82\x01\x0a":           "not a text file",
	} {
		if _, err := Decode([]byte(content)); !errors.Is(err, ErrNotText) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", content, err, want)
		}
	}
}

func TestUnquoted(t *testing.T) {
	for text, want := range map[string]string{
		"\"/var/lib/clawd\"\r": "/var/lib/clawd", "' a '": "a", `"a" or "b"`: `"a" or "b"`, `"`: `"`, `""`: "", `"a'`: `"a'`, "it's": "it's", "": "", `"it's"`: "it's",
		"\u201ckey\u201d": "key", "\ufeff\u200bkey": "key",
	} {
		if got := Unquoted(text); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

// A secret of random bytes stays as it is, also if it contains quotes or the end of a line.
func TestReadSecret(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	random := append([]byte(`"`), bytes.Repeat([]byte{0xf1, '\r', '\n', 0}, 8)...)
	random = append(random, '"')
	for content, want := range map[string]string{string(random): string(random), "\ufeff\"abc\"\r\n": "abc", "a\r\nb\n": "a\nb"} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadSecret(path); err != nil || string(got) != want {
			t.Errorf("%q: %q %v, want %q", content, got, err, want)
		}
	}
}

// A file of 8 GiB that takes no space on the disk: reading it would take all memory.
func TestReadChecksTheSizeFirst(t *testing.T) {
	huge := filepath.Join(t.TempDir(), "huge")
	if err := os.WriteFile(huge, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(huge, 8<<30); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{
		huge: "larger than 65536 bytes", "/dev/zero": "larger than 65536 bytes", t.TempDir(): "is a directory", filepath.Join(t.TempDir(), "none"): ": no such file",
	} {
		if _, err := ReadValue(path); err == nil || !strings.HasPrefix(err.Error(), path) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
}

// No content causes a panic, and the result is text.
func FuzzValue(f *testing.F) {
	for _, encode := range encodings {
		f.Add([]byte(encode("\"secret\"\r\n")))
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		value, err := Value(content)
		if err == nil && (value != Unquoted(value) && !strings.ContainsAny(value, "\"'\u201c\u201d\u2018\u2019\u201e") || strings.Contains(value, "\x00")) {
			t.Fatalf("%q: %q", content, value)
		}
	})
}
