//go:build upgrade

package upgrade

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/clawd/client"
)

func TestACapOfAnEarlierReleaseKeepsItsTermsAndCanBeUndone(t *testing.T) {
	forReleasesSince(t, 6, capKeepsItsTerms)
}

func capKeepsItsTerms(t *testing.T, release release) {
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

func TestARunContinuesTheSpendingOfEarlierReleases(t *testing.T) {
	forReleasesSince(t, 3, func(t *testing.T, r release) {
		before, now := binaries(t, r)
		home := t.TempDir()
		callUnderRun(t, before, home)
		callUnderRun(t, now, home)
		var list client.BudgetList
		must(t, json.Unmarshal([]byte(runIn(t, home, nil, now, "budget", "list", "--addr", "run", "-o", "json")), &list))
		if len(list.Budgets) != 1 || fmt.Sprint(list.Budgets[0].Left) != "0.98" {
			t.Errorf("after a call of one cent under each version: %+v", list.Budgets)
		}
	})
}
