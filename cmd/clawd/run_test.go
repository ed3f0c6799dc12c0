//go:build unix

package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/openclaw/clawd/node"
)

const providerKey = "sk-the-key-of-the-provider"

// runUser is a user of clawd run with a provider whose model m costs a dollar for 10,000 tokens of output.
type runUser struct {
	*testing.T
	env     []string
	home    string
	tokens  atomic.Int64 // what the provider bills
	arrived chan struct{}
}

func newRunUser(t *testing.T) *runUser {
	t.Parallel()
	u := &runUser{T: t, home: t.TempDir(), arrived: make(chan struct{}, 1)}
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request struct {
			MaxTokens int64 `json:"max_tokens"`
			User      string
		}
		body, _ := io.ReadAll(r.Body)
		if json.Unmarshal(body, &request) != nil || r.URL.Path != "/v1/chat/completions" {
			http.NotFound(w, r)
			return
		}
		if got := r.Header.Get("Authorization"); got != "Bearer "+providerKey {
			t.Errorf("the provider got the key %q", got)
		}
		u.tokens.Add(request.MaxTokens)
		if request.User == "hang" {
			u.arrived <- struct{}{}
			<-r.Context().Done()
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"model":"m","choices":[],"usage":{"prompt_tokens":1,"completion_tokens":%d}}`, request.MaxTokens)
	}))
	t.Cleanup(provider.Close)
	u.env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + u.home, "TMPDIR=" + u.home, "TZ=Asia/Tokyo",
		"GOCOVERDIR=" + os.Getenv("GOCOVERDIR"), // with -cover, the test binary that runs as clawd warns without it
		"OPENAI_BASE_URL=" + provider.URL + "/v1", "OPENAI_API_KEY=" + providerKey, "HEADER=Bearer " + providerKey,
	}
	u.clawd(0, "price", "set", "m", "--addr", "run", "--input-per-million", "0", "--output-per-million", "100")
	return u
}

func (u *runUser) command(args ...string) *exec.Cmd {
	cmd := exec.Command("clawd", args...)
	cmd.Dir = u.home
	cmd.Env, cmd.SysProcAttr = u.env, &syscall.SysProcAttr{Setsid: true} // without the terminal of the test
	return cmd
}

// clawd runs a command that must end with code, and returns all that it prints.
func (u *runUser) clawd(code int, args ...string) string {
	u.Helper()
	cmd := u.command(args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		u.Fatalf("clawd %s: %v, want exit code %d\n%s", args, err, code, out)
	}
	return string(out)
}

func (u *runUser) contains(text string, parts ...string) {
	u.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			u.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

func (u *runUser) lacks(text string, parts ...string) {
	u.Helper()
	for _, part := range parts {
		if strings.Contains(text, part) {
			u.Errorf("%q is in:\n%s", part, text)
		}
	}
}

func (u *runUser) billed(least, most float64) {
	u.Helper()
	if dollars := float64(u.tokens.Load()) / 10_000; dollars < least || dollars > most {
		u.Errorf("the provider bills $%v, want $%v to $%v", dollars, least, most)
	}
}

// openRun is a run whose program prints its environment and waits. The test makes the calls in its place.
type openRun struct {
	*runUser
	cmd    *exec.Cmd
	stdin  io.Closer
	stderr bytes.Buffer
	vars   map[string]string
}

func (u *runUser) start(flags ...string) *openRun {
	u.Helper()
	r := &openRun{runUser: u, vars: map[string]string{}}
	r.cmd = u.command(append(append([]string{"run", "--agent", "bot"}, flags...), "--", "sh", "-c", "env; echo; exec cat")...)
	r.cmd.Stderr = &r.stderr
	stdout, err := r.cmd.StdoutPipe()
	must(err)
	r.stdin, err = r.cmd.StdinPipe()
	must(err)
	must(r.cmd.Start())
	u.Cleanup(func() { r.end() })
	for lines := bufio.NewScanner(stdout); lines.Scan() && lines.Text() != ""; {
		name, value, _ := strings.Cut(lines.Text(), "=")
		r.vars[name] = value
	}
	if len(r.vars) == 0 {
		u.Fatalf("the program has not started: %s", r.end())
	}
	return r
}

// end lets the program exit, and returns what clawd has printed.
func (r *openRun) end() string {
	_ = r.stdin.Close()
	_ = r.cmd.Wait()
	return r.stderr.String()
}

// keeper returns the process that serves the calls of a run. The first line of the log names it.
func (r *openRun) keeper() int {
	log, err := os.ReadFile(filepath.Join(r.home, ".local/state/clawd/run-logs", r.vars["CLAWD_RUN_SESSION"]+".log"))
	must(err)
	_, number, _ := strings.Cut(string(log), "process=")
	pid, err := strconv.Atoi(strings.Fields(number)[0])
	must(err)
	return pid
}

// inside returns the user as the program of the run, who has its variables.
func (r *openRun) inside() *runUser {
	u := &runUser{T: r.T, home: r.home}
	for name, value := range r.vars {
		u.env = append(u.env, name+"="+value)
	}
	return u
}

// call asks for a dollar of output, and returns the status and the body.
func (r *openRun) call(user string) (int, string) {
	body := `{"model":"m","messages":[{"role":"user","content":"Hi"}],"max_tokens":10000,"user":"` + user + `"}`
	return postAs(r.vars["OPENAI_API_KEY"], r.vars["OPENAI_BASE_URL"]+"/chat/completions", body)
}

func postAs(key, url, body string) (int, string) {
	req, err := http.NewRequest(http.MethodPost, url, strings.NewReader(body))
	must(err)
	req.Header = http.Header{"Authorization": {"Bearer " + key}, "Content-Type": {"application/json"}}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text)
}

func (r *openRun) expect(statuses ...int) {
	r.Helper()
	for _, want := range statuses {
		if status, body := r.call(""); status != want {
			r.Fatalf("status %d, want %d: %s", status, want, body)
		}
	}
}

// exhaust makes parallel calls in each run until all are denied.
func exhaust(runs ...*openRun) {
	var callers sync.WaitGroup
	for i := range 8 * len(runs) {
		callers.Go(func() {
			r := runs[i%len(runs)]
			for range 50 {
				if status, body := r.call(""); status != http.StatusOK {
					if status != http.StatusPaymentRequired {
						r.Errorf("status %d, want 402: %s", status, body)
					}
					return
				}
			}
		})
	}
	callers.Wait()
}

func TestRunKeepsItsBudgetBetweenRuns(t *testing.T) {
	u := newRunUser(t)
	first := u.start("--budget", "3/day")
	first.expect(200, 200)
	if got, want := first.end(), "clawd: bot spent $2.00 of $3.00 today in 2 calls; the budget starts again at 00:00\n"; got != want {
		t.Errorf("the closing line is %q, want %q", got, want)
	}
	u.contains(u.clawd(0, "run", "--agent", "bot", "true"), "no call reached clawd", "$2.00 of $3.00")

	must(os.Rename(filepath.Join(u.home, ".local"), filepath.Join(u.home, "old")))
	must(os.CopyFS(filepath.Join(u.home, ".local"), os.DirFS(filepath.Join(u.home, "old")))) // as from a backup
	second := u.start("--budget", "$3.50/day")
	second.expect(200, 200, 402)
	u.contains(second.end(), "$3.50 of $3.50 today, $1.50 of it in 2 calls of this run; the budget starts", "\nclawd: a call was denied: ")
	u.billed(3.5, 3.5)
	usage := u.clawd(0, "usage", "bot", "--addr", "run", "--group-by", "session")
	u.contains(usage, first.vars["CLAWD_RUN_SESSION"], second.vars["CLAWD_RUN_SESSION"], "3.5 USD")

	third := u.start("--budget", "none/day", "--budget", "4.50/month") // what was spent today still counts
	third.expect(200, 402)
}

func TestRunsShareABudgetWhicheverEndsFirst(t *testing.T) {
	u := newRunUser(t)
	first, second := u.start("--budget", "10/day"), u.start("--budget", "10/day")
	first.expect(200)
	second.expect(200)
	first.end()
	third := u.start("--budget", "10/day")
	must(third.cmd.Process.Signal(syscall.SIGSTOP))
	second.expect(200)
	must(third.cmd.Process.Signal(syscall.SIGCONT))
	exhaust(second, third)
	u.billed(10, 10)
}

func TestRunsHaveBudgetsOfTheirOwn(t *testing.T) {
	u := newRunUser(t)
	small, large := u.start("--budget", "1.50/run"), u.start("--budget", "4/run")
	exhaust(small)
	u.billed(1.45, 1.5)
	exhaust(large)
	u.billed(5.4, 5.5)
	u.contains(small.end(), "of $1.50 in this run")
	u.start("--budget", "1/run").expect(200, 402)
}

func TestRunAfterAKilledRun(t *testing.T) {
	u := newRunUser(t)
	killDuringCall := func() {
		killed := u.start("--budget", "4/day", "--budget", "9/run")
		var caller sync.WaitGroup
		caller.Go(func() { killed.call("hang") })
		<-u.arrived
		must(syscall.Kill(killed.keeper(), syscall.SIGKILL))
		caller.Wait()
		u.contains(killed.end(), "the cost of the run is unknown")
	}
	killDuringCall()
	next := u.start()
	killDuringCall()
	next.expect(200, 200, 402) // The last call must not wait for the second killed one.
	u.contains(next.end(), "a run was killed during calls, which count with their upper bound of $1.00")
	u.billed(4, 4)
	u.lacks(u.clawd(0, "budget", "list", "--addr", "run"), "bot@")
}

func TestRunHidesKeys(t *testing.T) {
	u := newRunUser(t)
	u.env = append(u.env, "OPENCLAW_API_KEY="+providerKey+"-of-the-cluster", "CLAWD_API_KEY="+providerKey+"-under-the-other-name")
	r := u.start("--budget", "1/day")
	if env := fmt.Sprint(r.vars); strings.Contains(env, providerKey) || r.vars["OPENCLAW_API_KEY"]+r.vars["CLAWD_API_KEY"] != "" {
		t.Errorf("the program sees a key: %s", env)
	}
	key := r.vars["CLAWD_RUN_KEY"]
	proxy, _, _ := strings.Cut(r.vars["OPENAI_BASE_URL"], "/key/")
	node, err := os.ReadFile(filepath.Join(u.home, ".local/state/clawd/run/node.lock"))
	must(err)
	reset := "http://" + strings.TrimSpace(string(node)) + "/v1/agents/bot/reset"
	for _, attempt := range []struct {
		key, url string
		status   int
	}{
		{key, proxy + "/key/" + key + "/agent/other/openai/v1/chat/completions", 403},
		{"sk-of-another-user", proxy + "/openai/v1/chat/completions", 401},
		{key, reset, 401},
		{"", reset, 401},
	} {
		if status, body := postAs(attempt.key, attempt.url, `{}`); status != attempt.status {
			t.Errorf("%s: status %d, want %d: %s", attempt.url, status, attempt.status, body)
		}
	}
	u.billed(0, 0)
}

func TestRunEndsAsItsProgramDoes(t *testing.T) {
	u := newRunUser(t)
	u.contains(u.clawd(7, "run", "--budget", "1/day", "sh", "-c", "exit 7"), "no call reached clawd", "sh spent $0.00 of $1.00 today")
	u.contains(u.clawd(127, "run", "--budget", "1/day", "no-such-program"), "not found")
	u.contains(u.clawd(2, "run", "true"), "true has no strict budget yet")
	u.contains(u.clawd(2, "run", "--budget", "/day", "true"), "a shell expands $5")
	u.contains(u.clawd(2, "run", "--budget", "5", "true"), "has no period")

	r := u.start("--budget", "1/day")
	r.expect(200)
	must(r.cmd.Process.Signal(syscall.SIGTERM))
	_ = r.cmd.Wait()
	if status := r.cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signal() != syscall.SIGTERM {
		t.Errorf("the run ends with %v, want the signal of its program", r.cmd.ProcessState)
	}
	u.contains(r.end(), "$1.00 of $1.00 today in 1 call")
}

func TestRunDoesNotReportUnrecordedCallsAsFree(t *testing.T) {
	u := newRunUser(t)
	n, err := node.Open(t.Context(), node.Options{
		Name: "n1", DataDir: t.TempDir(), HTTPAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0",
	})
	must(err)
	t.Cleanup(func() { must(n.Close(context.Background())) })
	<-n.Ready()
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n.HTTPAddr()})
	firewall := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/settle") || r.Header.Get("Upgrade") != "" {
			http.Error(w, "not allowed", http.StatusForbidden)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(firewall.Close)
	u.clawd(0, "price", "set", "m", "--addr", firewall.URL, "--input-per-million", "0", "--output-per-million", "100")
	run := u.start("--addr", firewall.URL, "--budget", "3/day")
	run.expect(200)
	u.contains(run.end(), "the cost of the run is unknown", "not recorded")
}
