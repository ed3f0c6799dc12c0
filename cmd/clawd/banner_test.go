package main

import (
	"bufio"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/creack/pty"
)

// servedInTerminal starts a node in a terminal, and returns what it has shown when it has stopped.
func servedInTerminal(t *testing.T, flags ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "clawd", append([]string{
		"serve", "--data-dir", t.TempDir(), "--http-addr=127.0.0.1:0", "--peer-addr=127.0.0.1:0", "--gossip-addr=127.0.0.1:0",
	}, flags...)...)
	terminal, err := pty.Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = terminal.Close() }()
	var shown strings.Builder
	for lines := bufio.NewScanner(terminal); lines.Scan(); {
		shown.WriteString(lines.Text() + "\n")
		if strings.Contains(lines.Text(), "serving") {
			must(cmd.Process.Signal(os.Interrupt))
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%v:\n%s", err, &shown)
	}
	return shown.String()
}

func TestServeShowsABannerToPeopleOnly(t *testing.T) {
	want := regexp.MustCompile(`(?s)\n  Console  http://127\.0\.0\.1:[1-9]\d*/ui/\n.*\n  curl -X POST http://127\.0\.0\.1:[1-9]`)
	if shown := servedInTerminal(t); !want.MatchString(shown) {
		t.Errorf("no banner in:\n%s", shown)
	}
	for line := range strings.Lines(servedInTerminal(t, "--log-format=json")) {
		if !strings.HasPrefix(line, "{") {
			t.Errorf("a log in JSON has the line %q", line)
		}
	}
}
