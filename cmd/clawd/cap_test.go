//go:build unix

package main

import (
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/cli/launch/wiring"
	"github.com/openclaw/clawd/test/filetree"
)

const claudeShims = ".local/state/clawd/run-shims/clawd-shim-claude"

func TestFlagsOfACapApplyToEveryRunUntilTheyAreRemoved(t *testing.T) {
	u := newRunUser(t)
	u.installAgent()
	u.clawd(0, "cap", "claude", "--budget", "1/run,50/month", "--model", "a=https://a.test", "--model", "b=https://b.test", "--free", "b")
	u.clawd(2, "cap", "claude", "--model", "unknown")
	u.contains(u.clawd(0, "cap", "claude", "--no-preload"), "--budget=1/run", "--free=b", "--no-preload")
	r := u.start("--agent", "claude")
	r.expect(200, 402)
	if r.vars["A_BASE_URL"] == "" || r.vars["B_BASE_URL"] == "" || r.vars["PYTHONPATH"]+r.vars["NODE_OPTIONS"] != "" {
		t.Errorf("the stored flags do not apply: %v", r.vars)
	}
	u.start("--agent", "claude", "--budget", "2/run").expect(200, 200, 402)

	u.contains(u.clawd(0, "cap", "claude", "--model=", "--free=", "--no-preload=false"), "no longer runs with --free=b")
	u.start("--budget", "9/day").inside().start("--agent", "claude", "--budget", "none/run").expect(200, 402)
	u.contains(u.clawd(0, "cap", "claude", "--budget", "none/run"), "claude runs with --budget=50/month\n")
}

func TestFlagsInAnOldShimMoveToTheTerms(t *testing.T) {
	u := newRunUser(t)
	u.installAgent()
	filetree.Write(t, u.home, map[string]string{claudeShims + "/cap.json": `{"flags":["--budget=1/run","--wrap-up"],"edits":null}`})
	u.start("--agent", "claude").expect(200, 402)
	u.contains(u.clawd(0, "cap", "claude", "--exact"), "claude runs with --budget=1/run --exact --wrap-up\n")
	u.lacks(u.shell("cat "+claudeShims+"/*"), "--budget")
}

func TestListOfStartsIsObservedAndRepaired(t *testing.T) {
	u := newRunUser(t)
	u.installAgent()
	expect := func(answer string, args ...string) {
		t.Helper()
		listing := u.clawd(0, append([]string{"cap"}, args...)...)
		u.contains(strings.Join(strings.Fields(listing), " "), "new shells "+answer)
	}
	expect("yes", "claude", "--budget", "1/day", "--yes")
	u.shell(`echo 'echo Welcome; PATH="$HOME/my bin:$PATH"' >>.bashrc`)
	expect("no")
	expect("yes", "claude", "--yes")
	u.shell(`test "$(grep -c 'clawd cap' .bashrc)" = 1; cp .bashrc repaired`)
	for line, answer := range map[string]string{
		`alias claude="A=1 claude --verbose"`: "yes",
		`alias claude=~/agent`:                "no remove the alias",
		`claude() { ~/agent; }`:               "unknown",
		`exit`:                                "unknown",
	} {
		u.shell("cp repaired .bashrc; echo '" + line + "' >>.bashrc")
		expect(answer)
	}
	u.clawd(0, "cap", "--undo", "claude")
	u.lacks(u.shell("cat .bashrc"), "clawd")
}

func TestShimWorksThroughALinkAndExplainsItsRefusals(t *testing.T) {
	u := newRunUser(t)
	u.installAgent()
	u.contains(u.clawd(0, "cap", "claude", "--budget", "1/day"), "--bg are turned off")
	u.shell("mkdir links; ln -s ../" + claudeShims + "/claude links/")
	const claude = `PATH="$HOME/links:$PATH" claude`
	u.contains(u.shell(claude), "200\n")
	u.contains(u.shell("! "+claude+" --bg"), "--bg are turned off")
	u.contains(u.clawd(0, "cap", "claude", "--budget", "none/day"), "does not start")
	u.contains(u.shell(claude+" --version; ! "+claude), "1.0\n", "clawd cap --undo claude")
}

func TestNoStandInStaysInALogin(t *testing.T) {
	u := newRunUser(t)
	u.installAgent()
	u.shell("mkdir .codex; cp -p 'my bin/claude' 'my bin/codex'")
	u.contains(u.clawd(0, "run", "--budget", "1/day", "sh", "-c", "printenv OPENAI_API_KEY | tee .codex/auth.json"), wiring.StandIn(providerKey))
	u.contains(u.shell("cat .codex/auth.json"), providerKey)

	filetree.Write(t, u.home, map[string]string{".codex/auth.json": `{"tokens":{"account_id":"a"}}`})
	u.lacks(u.clawd(0, "cap", "codex", "--budget", "1/day", "--yes"), " yes\n")
	filetree.Write(t, u.home, map[string]string{".codex/auth.json": wiring.StandIn("sk-earlier")})
	u.contains(u.clawd(0, "cap", "--undo", "codex"), "auth.json has a stand-in", "codex login")
}
