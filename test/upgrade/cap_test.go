//go:build upgrade

package upgrade

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestACapOfAnEarlierReleaseKeepsItsTermsAndCanBeUndone(t *testing.T) {
	forReleases(t, capKeepsItsTerms, sixthRelease, seventhRelease, lastRelease)
}

func capKeepsItsTerms(t *testing.T, release string) {
	before, now := binaries(t, release)
	home := t.TempDir()
	must(t, os.WriteFile(filepath.Join(home, "claude"), []byte("#!/bin/sh\nexec clawd statusline\n"), 0o700))
	environment := []string{"PATH=" + home + ":" + os.Getenv("PATH"), "SHELL=/bin/bash"}
	shell := func(script string) string {
		return runIn(t, home, environment, "sh", "-ec", "cd; "+script, "sh", before, now)
	}
	shell(`cp "$1" clawd; clawd cap claude --budget 3/run --budget 50/month --yes; rm clawd; cp "$2" clawd`)
	for _, start := range []string{". ./.bashrc; claude", "clawd run ./claude", "clawd cap claude --wrap-up; . ./.bashrc; claude"} {
		if status := shell(start); !strings.Contains(status, "$3.00 left in this run") {
			t.Errorf("%s prints:\n%s", start, status)
		}
	}
	shell("clawd cap --undo claude; test ! -e .bashrc")
}
