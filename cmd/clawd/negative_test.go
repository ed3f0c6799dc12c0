package main

import (
	"cmp"
	"io"
	"strings"
	"testing"
)

func TestNegativeNumbersAreArguments(t *testing.T) {
	for _, tc := range []struct{ line, want string }{ // without want, the line stays as it is
		{line: "kv incr c -1", want: "kv incr -- c -1"},
		{line: "kv increment c -1 -o json --ttl=1h", want: "kv incr -o json --ttl=1h -- c -1"},
		{line: "kv incr --ttl 1h c -ojson -1", want: "kv incr --ttl 1h -ojson -- c -1"},
		{line: "kv add s -1 - -.5 -- -x", want: "kv add -- s -1 - -.5 -x"},
		{line: "budget top-up team --take-back -5", want: "budget top-up --take-back -- team -5"},
		{line: "kv incr c -1 --ttl", want: "kv incr --ttl"},
		{line: "kv incr c --by -1"},
		{line: "kv incr c -- -1"},
		{line: "kv incr -1"},
		{line: "consume a -n -5"},
		{line: "run --budget 5/day head -1 --quiet"},
		{line: "__complete kv incr c -1"},
	} {
		root := newCLI(strings.NewReader(""), io.Discard, io.Discard).root()
		got := strings.Join(allowNegativeNumbers(root, strings.Fields(tc.line)), " ")
		if want := cmp.Or(tc.want, tc.line); got != want {
			t.Errorf("%q becomes %q, want %q", tc.line, got, want)
		}
	}
}
