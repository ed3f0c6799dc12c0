package jsonlex

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"
)

// FuzzScanner: the scanner finds the strings that encoding/json finds, with their lengths.
func FuzzScanner(f *testing.F) {
	f.Add([]byte(` {"a\u0062" : ["x\\", "\"", -1.5e3, null, {}, [[]], "\u00e9\u20AC\ud83d\ude00\n"], "": {"b": true}} `))
	f.Add([]byte(`{"a":"\`))
	f.Add(bytes.Repeat([]byte(`[{"a":`), 1000))
	f.Fuzz(func(t *testing.T, text []byte) {
		s := &Scanner{Data: text}
		var got, want []any
		var walk func()
		walk = func() {
			switch s.Peek() {
			case '{':
				s.Object(func(name []byte) { got = append(got, string(name), len(name)); walk() })
			case '"':
				again := *s
				got = append(got, string(s.Text()), DecodedLen(again.Escaped()))
			default:
				s.Array(walk)
			}
		}
		walk()
		if !json.Valid(text) {
			return
		}
		if whole := (&Scanner{Data: text}).Skip(); !bytes.Equal(whole, bytes.TrimSpace(text)) {
			t.Errorf("skipped %q", whole)
		}
		if len(text) > MaxText || bytes.Count(text, []byte("["))+bytes.Count(text, []byte("{")) > MaxDepth {
			return
		}
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		for token, err := d.Token(); err == nil; token, err = d.Token() {
			if value, ok := token.(string); ok {
				if strings.ContainsRune(value, utf8.RuneError) {
					return // encoding/json has replaced something
				}
				want = append(want, value, len(value))
			}
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
