//go:build unix

package shim

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestAShellThatHangsIsUnknown(t *testing.T) {
	l := &Lasting{Agent: "claude", dir: t.TempDir()}
	shell := filepath.Join(l.dir, "shell")
	if err := os.WriteFile(shell, []byte("#!/bin/sh\nsleep 3600\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SHELL", shell)
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if start := l.judge(l.Observe(ctx).interactive); start.Capped != Unknown {
		t.Errorf("the start is %+v", start)
	}
}

func FuzzNoAliasInventsACap(f *testing.F) {
	f.Add("alias claude='env A=1 claude -c'")
	f.Add(`alias claude='"$HOME"/bin/claude'`)
	l := &Lasting{Agent: "claude", dir: f.TempDir()}
	f.Fuzz(func(t *testing.T, meaning string) {
		s := sighting{answered: true, meaning: meaning, file: "/bin/sh"}
		if l.judge(s).Capped == Yes && !strings.Contains(s.command(), "clawd") {
			t.Errorf("%q counts as capped", meaning)
		}
	})
}
