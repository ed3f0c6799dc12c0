package jsonlex

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"unicode/utf8"
)

// The lexer agrees with encoding/json about valid text, and stays within any other.
func FuzzLexer(f *testing.F) {
	for _, seed := range []string{
		`{"a":[1,{"b":"}\\"}],"c":null}`, `"a\"b"`, `"\ud83d\ude00"`, `"\ud83d"`, `"\x"`, "\"\xff\"", "\"\n\"", `"`, `"\`,
		`-0.5e+3`, `01`, `1.`, `-`, `1e`, ` true `, `[[`, `]`, ``, `[ [ ], { }, "a,:[" ]`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		start, valid := Space(b, 0), json.Valid(b)
		all := func(end int) bool { return Space(b, end) == len(b) }
		if end := Value(b, start); end > len(b) || valid && !all(end) {
			t.Errorf("the value ends at %d", end)
		}
		if elements, members := Size(b); valid && 1+elements+2*members != tokensOf(b) {
			t.Errorf("%d elements and %d members, but %d names and values", elements, members, tokensOf(b))
		}
		end, plain, ok := Number(b, start)
		if isNumber := valid && strings.IndexByte("-0123456789", b[start]) >= 0; isNumber != (ok && all(end)) {
			t.Errorf("a number up to %d: %v, want %v", end, ok, isNumber)
		} else if isNumber && plain == strings.ContainsAny(string(b), ".eE") {
			t.Errorf("plain is %v", plain)
		}
		var want string
		isString := valid && b[start] == '"' && json.Unmarshal(b, &want) == nil && utf8.Valid(b)
		got, end, err := String(b, start)
		if errors.Is(err, ErrHalfPair) && strings.Contains(string(got), "\ufffd") {
			err = nil
		}
		if isString != (err == nil && all(end)) || isString && string(got) != want {
			t.Errorf("the string is %q, %v; want %q", got, err, want)
		}
	})
}

// tokensOf counts the names and values of valid JSON.
func tokensOf(b []byte) (count int) {
	d := json.NewDecoder(strings.NewReader(string(b)))
	d.UseNumber()
	for {
		token, err := d.Token()
		if err != nil {
			return count
		}
		if token != json.Delim(']') && token != json.Delim('}') {
			count++
		}
	}
}
