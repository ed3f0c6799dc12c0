package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/cli/cost"
	"github.com/openclaw/clawd/test/marked"
)

func TestMillionAdmitted(t *testing.T) {
	var s surge
	if err := json.Unmarshal([]byte(`{"command": "make it", "runs": [
	  {"kind": "static", "capacity": 28000, "offered": 1000, "denied": 40, "p99_ms": 345, "cpu": 0.03},
	  {"kind": "adaptive", "capacity": 28000, "offered": 1000, "denied": 20, "p99_ms": 89, "cpu": 0.05}]}`), &s); err != nil {
		t.Fatal(err)
	}
	got := adaptiveTable(s, map[string]virtual{"static": {0.05, 266}, "adaptive": {0, 120}})
	for _, want := range []string{
		"| virtual time, *G* = 28 k, static | 5.00 % | 266 ms | – | 1.000 |", "| virtual time, *G* = 28 k, adaptive | 0.00 % | 120 ms | – | 0.950 |",
		"| real, *G* = 28 k, static | 4.00 % | 345 ms | 3.0 % | 1.000 |", "| real, *G* = 28 k, adaptive | 2.00 % | 89 ms | 5.0 % | 0.980 |", "`make it`",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("no %s in\n%s", want, got)
		}
	}
}

func TestPageOf(t *testing.T) {
	const other = "```console\n$ clawd serve\nkept\n```\n"
	const page = "a\n<!-- x:begin -->\nold\n<!-- x:end -->\n```console\n$ clawd cost one\nold\nold\n```\nb\n```console\n$ clawd cost two\nold\n…\n```\nc\n" + other
	got, err := pageOf(page, map[string]string{"x": "new\n"}, func(command string) (string, error) {
		word := strings.TrimPrefix(command, "clawd cost ")
		return word + " 1  \n" + word + " 2\n", nil
	})
	want := "a\n<!-- x:begin -->\nnew\n<!-- x:end -->\n```console\n$ clawd cost one\none 1\none 2\n```\nb\n```console\n$ clawd cost two\ntwo 1\n…\n```\nc\n" + other
	if err != nil || got != want {
		t.Errorf("%v\n%s", err, got)
	}
	if _, err := pageOf("nothing", map[string]string{"x": "new"}, nil); err == nil {
		t.Error("a missing part causes no error")
	}
	if _, err := pageOf("```console\n$ open", nil, nil); err == nil {
		t.Error("an unterminated block causes no error")
	}
}

// The page equals the output of the program.
func TestPageIsCurrent(t *testing.T) {
	page, err := os.ReadFile(filepath.Join("..", "..", pageFile))
	if err != nil {
		t.Fatal(err)
	}
	want := measuredTable(cost.Measure())
	if _, part, _, err := marked.Between(string(page), "measured"); err != nil || part != want {
		t.Errorf("%s has\n%s%v\nwant\n%s: run make generate", pageFile, part, err, want)
	}
}

func TestAnExcerptKeepsItsLine(t *testing.T) {
	got := shortened("…\nmodel 1\n…\n", "first\nmodel 2\nlast\n")
	if want := "…\nmodel 2\n…\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
