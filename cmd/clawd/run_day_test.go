//go:build linux

package main

import (
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// waitUntil polls a condition for a minute.
func (u *runUser) waitUntil(what string, condition func() bool) {
	u.Helper()
	deadline := time.After(time.Minute)
	for !condition() {
		select {
		case <-deadline:
			u.Fatalf("timed out: %s", what)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// awaitKeeper waits until the run has no files, and the node has stopped.
func (r *openRun) awaitKeeper() {
	r.Helper()
	r.waitUntil("the run leaves nothing behind", func() bool {
		_, err := os.Stat(filepath.Dir(r.vars["CLAWD_RUN_CA_FILE"]))
		address, _ := os.ReadFile(filepath.Join(r.home, ".local/state/clawd/run/node.lock"))
		return err != nil && len(address) == 0
	})
}

func TestRunStaysForProcessesThatOutliveIt(t *testing.T) {
	n := newInternet(t)
	r := n.start("--budget", "2/run")
	server := exec.Command("cat")
	server.Env = r.inside().env
	input, err := server.StdinPipe()
	must(err)
	must(server.Start())
	r.post("https://api.openai.com/v1/chat/completions", "Bearer sk-own", dollarCall, 200)
	n.contains(r.end(), "$1.00 of $2.00 in this run in 1 call", "processes in the background")

	r.post("https://git.test/", "", "", 200)
	r.post("https://api.openai.com/v1/chat/completions", "Bearer sk-own", dollarCall, 200)
	r.post("https://api.openai.com/v1/chat/completions", "Bearer sk-own", dollarCall, 402)
	must(input.Close())
	must(server.Wait())
	r.awaitKeeper()
	n.contains(n.clawd(0, "usage", "bot", "--addr", "run"), "2 USD")
}

// Tool servers get the password of the proxy, although their agent hides the providers' keys from them.
func TestPasswordOfTheProxyLendsNoKey(t *testing.T) {
	u := newRunUser(t)
	r := u.start("--budget", "1/day")
	proxy, err := url.Parse(r.vars["HTTPS_PROXY"])
	must(err)
	password, _ := proxy.User.Password()
	address := strings.Replace(r.vars["OPENAI_BASE_URL"], r.vars["CLAWD_RUN_KEY"], password, 1)
	if status, body := postAs(password, address+"/chat/completions", dollarCall); status != http.StatusUnauthorized {
		t.Errorf("status %d, want 401: %s", status, body)
	}
}

func TestRunExplainsAnAgentThatRejectsItsFlag(t *testing.T) {
	u := newRunUser(t)
	must(os.Symlink("/bin/sh", filepath.Join(u.home, "codex")))
	u.contains(u.clawd(2, "run", "--budget", "1/day", "./codex"), "--no-daemon to the command")
}

func TestRateRefillsBetweenRuns(t *testing.T) {
	u := newRunUser(t)
	first := u.start("--budget", "1/20s")
	first.expect(200)
	first.end()
	stopped := time.Now()
	u.waitUntil("a quarter of the budget has refilled", func() bool { return time.Since(stopped) > 5*time.Second })
	u.contains(u.clawd(0, "consume", "bot", "--money", "0.25", "--addr", "run"), "allowed")
	u.contains(u.clawd(0, "run", "--agent", "bot", "true"), "per 20s")
}

// The agent is a wrapper that starts the next command of its name, as those of version managers do. At first it names no
// interpreter, which only a shell accepts.
func TestAgentThatAScriptStartsGetsItsAdapterOnce(t *testing.T) {
	u := newRunUser(t)
	const script = `
		mkdir wrapper real
		echo 'PATH=$(echo "$PATH" | sed "s,$HOME/wrapper:,,") exec codex "$@" wrapped' >wrapper/codex
		printf '#!/bin/sh\necho "[$*]"; exit 7' >real/codex
		chmod +x */codex
		PATH=$HOME/wrapper:$HOME/real:$PATH clawd run --budget 1/day --no-display -- sh -c '
			codex "a  b"; echo "code $?"
			printf "#!/bin/sh\n%s" "$(cat wrapper/codex)" >new; cat new >wrapper/codex
			clawd run --no-display -- codex nested
			CLAWD_RUN_KEY= codex alone'`
	cmd := exec.Command("sh", "-c", script)
	cmd.Dir = u.home
	cmd.Env = append(u.env, "OPENAI_BASE_URL=")
	out, _ := cmd.CombinedOutput() // The agent fails on purpose.
	const flags = "[--no-daemon -c features.respect_system_proxy=false"
	u.contains(string(out), flags+" a  b wrapped]\ncode 7", flags+" nested wrapped]", "codex cannot reach its clawd run", "[alone wrapped]")
}
