//go:build unix

package main

import (
	"context"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/test/filetree"
)

// shell runs a script that must succeed, and returns all that it prints.
func (u *runUser) shell(script string) string {
	u.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = u.home
	cmd.Env = u.env
	out, err := cmd.CombinedOutput()
	if err != nil {
		u.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

func TestNewBudgetCountsItsPeriodAndNamesWhatItReplaces(t *testing.T) {
	u := newRunUser(t)
	first := u.start("--budget", "5/day")
	first.expect(200, 200)
	first.end()
	second := u.start("--budget", "2/month")
	second.expect(402)
	u.contains(second.end(), "$2.00 of $2.00 this month")
	moved := u.start("--budget", "none/month,3/day@Pacific/Kiritimati")
	moved.expect(200, 402)
	u.contains(moved.end(), "from 2/month to none", "from 5/day to 3/day@Pacific/Kiritimati")
	u.contains(u.clawd(0, "usage", "bot", "--addr", "run", "-o", "json"), "Pacific/Kiritimati")
	u.contains(u.clawd(2, "run", "--budget", "00/month", "true"), "a shell expands")
	u.start("--budget", "none/day,requests=1/week").expect(200, 402)
}

func TestStoredTermsApplyInsideAnotherRun(t *testing.T) {
	n := newInternet(t)
	n.claudePlan("5h-utilization=0.1")
	n.contains(n.start("--plan", "80%").end(), "has a plan and no budget")
	outer := n.start("--agent", "shell", "--budget", "50/day")
	for _, r := range []*openRun{outer.inside().start(), n.start()} {
		r.post(claudeURL, claudeLogin, dollarCall, 200)
		r.post(claudeURL, "Bearer sk-ant-api03-a-key", dollarCall, 402)
		n.contains(r.end(), "the plan has covered 1 call")
	}
	n.contains(n.clawd(0, "statusline", "bot"), "plan up to 80%")
	n.lacks(n.clawd(0, "budget", "list", "--addr", "run"), "0001-01", ".0000")
	n.contains(outer.inside().clawd(2, "run", "--plan", "80%", "true"), "give --plan to the outer")
	r := n.start("--plan", "none", "--budget", "0/day")
	r.post(claudeURL, claudeLogin, dollarCall, 402)
	n.contains(r.end(), "from 80% to none")
}

func TestPlanGoesOnAfterAnEarlyResetAndAnInterruption(t *testing.T) {
	n := newInternet(t)
	n.claudePlan("5h-utilization=0.8")
	r := n.start("--plan", "80%", "--budget", "5/day")
	send := func(ctx context.Context, method, url, body string) {
		request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
		must(err)
		request.Header.Set("Authorization", claudeLogin)
		request.Close = true
		if answer, err := r.transport().RoundTrip(request); err == nil {
			must(answer.Body.Close())
		}
	}
	r.post(claudeURL, claudeLogin, dollarCall, 200)
	r.post(claudeURL, claudeLogin, dollarCall, 402)
	send(t.Context(), http.MethodGet, "https://api.anthropic.com/api/oauth/usage", "")
	r.post(claudeURL, claudeLogin, dollarCall, 200)
	r.post(claudeURL, claudeLogin, dollarCall, 402)

	states, _ := filepath.Glob(filepath.Join(n.home, ".local/state/clawd/run-plans/*.json"))
	plans := terms.Plans{Dir: filepath.Dir(states[0])}
	plans.Update(strings.TrimSuffix(filepath.Base(states[0]), ".json"), func(s *terms.PlanState) {
		s.Windows[0].Seen = time.Now().Add(-time.Hour)
	})
	n.claudePlan("5h-utilization=0.1")
	r.post(claudeURL, claudeLogin, dollarCall, 200)

	ctx, interrupt := context.WithCancel(t.Context())
	go func() {
		defer interrupt()
		<-n.arrived
	}()
	send(ctx, http.MethodPost, claudeURL+"?hang", dollarCall)
	n.contains(r.end(), "spent $0.00 of $5.00 today in 4 calls")
}

// installAgent installs a program with the name claude, which makes a call for a dollar and prints
// its status.
func (u *runUser) installAgent() {
	post, err := exec.LookPath("post-json") // Some tests start the agent with another PATH.
	must(err)
	filetree.Write(u.T, u.home, map[string]string{"call.json": dollarCall, "agent": `#!/bin/sh
		[ "$1" != --version ] || exec echo 1.0
		'` + post + `' "$OPENAI_BASE_URL/chat/completions" <call.json`})
	u.shell("mkdir 'my bin'; cp agent 'my bin/claude'; chmod +x 'my bin/claude'")
	u.env = append(u.env, "PATH="+u.home+"/my bin:"+os.Getenv("PATH"), "SHELL=/bin/bash")
}

func TestCapCoversScriptsAndUndoesItself(t *testing.T) {
	u := newRunUser(t)
	u.installAgent()
	u.shell("printf '# mine' >rc; ln -s rc .bashrc; echo ANTHROPIC_API_KEY=made-up >.env")
	const untouched = `test -L .bashrc; test ! -e .profile; printf '# mine' | cmp - rc`
	u.contains(u.clawd(2, "cap", "claude"), "needs a budget or a plan")
	u.contains(u.clawd(0, "cap", "claude", "--budget", "2/day", "--wrap-up"), "claudeProcessWrapper", "CLAUDE_CODE_EXECUTABLE", "cron")
	u.shell(untouched)
	u.contains(u.clawd(0, "cap", "claude", "--yes"), "claude runs with --budget=2/day --wrap-up")

	if got := u.shell(". ./.bashrc; claude --version"); got != "1.0\n" {
		t.Errorf("claude --version prints %q", got)
	}
	out := u.shell(`. ./.bashrc; clawd cap
		shim=$(command -v claude)
		{
			echo Hello | xargs claude
			clawd run --budget 9/day sh -c claude
			PATH=/usr/bin:/bin "$shim"
			"$shim-wrapper" 'my bin/claude'
		} >statuses
		cat statuses`)
	u.contains(out, "scripts  yes", "200\n200\n402\n402\n")
	if hints := strings.Count(out, "a .env file has ANTHROPIC_API_KEY"); hints != 1 {
		t.Errorf("the key in .env is named %d times", hints)
	}

	u.clawd(0, "cap", "--undo", "claude")
	u.shell(untouched + "; test ! -e .local/state/clawd/run-shims")
	u.contains(u.clawd(2, "run", "claude"), "no strict budget yet")
}

func TestRunAndCapOutlastTemporaryFilesAndTheirBinary(t *testing.T) {
	u := newRunUser(t)
	u.installAgent()
	u.contains(u.shell(`mkdir old tmp; cp "$(command -v clawd)" old/clawd
		old/clawd cap claude --budget 1/day --yes
		TMPDIR=$HOME/tmp old/clawd run --budget 9/day sh -ec 'rm -r old tmp; test -s "$SSL_CERT_FILE"; claude' >statuses
		. ./.bashrc; claude >>statuses; cat statuses`), "200\n402\n")
}

func TestPlanAloneDeniesOnlyItsProvider(t *testing.T) {
	const otherURL, key = "https://api.deepseek.com/v1/chat/completions", "Bearer sk-ant-api03-a-key"
	n := newInternet(t)
	n.start("--agent", "reviewer", "--budget", "1/day").end()
	outer := n.start("--plan", "80%")
	inner := outer.inside().start("--agent", "reviewer")
	inner.post(claudeURL, key, dollarCall, 402)
	inner.post(otherURL, key, dollarCall, 200)
	inner.post(otherURL, key, dollarCall, 402)
	n.contains(inner.end(), "reviewer spent $1.00 of $1.00")

	n.start("--budget", "2/month").end()
	outer.post(claudeURL, key, dollarCall, 200)
	inner = outer.inside().start("--agent", "other", "--budget", "9/run")
	inner.post(otherURL, key, dollarCall, 402)
	n.contains(inner.end(), "other spent $0.00 in 0 calls under the budget of bot")
}

func TestDenialNamesTheNodeThatLacksThePrice(t *testing.T) {
	u := newRunUser(t)
	r := u.start("--budget", "1/day")
	_, body := postAs(r.vars["OPENAI_API_KEY"], r.vars["OPENAI_BASE_URL"]+"/chat/completions", `{"model":"new","max_tokens":1}`)
	u.contains(body, "clawd price set", "AMOUNT --addr run")
}
