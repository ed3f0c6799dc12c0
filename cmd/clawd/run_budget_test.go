//go:build unix

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/openclaw/clawd/node"
)

// remedy makes a call that must be denied, and returns the arguments of the command that the denial names.
func (r *openRun) remedy() []string {
	r.Helper()
	status, body := r.call("")
	var denial struct{ Message string }
	must(json.Unmarshal([]byte(body), &denial))
	_, command, found := strings.Cut(denial.Message, "in another terminal: clawd ")
	if status != http.StatusPaymentRequired || !found {
		r.Fatalf("status %d, want 402 with a remedy: %s", status, body)
	}
	return strings.Fields(command)
}

func TestRunGoesOnAfterTheTopUpThatItsDenialNames(t *testing.T) {
	u := newRunUser(t)
	r := u.start("--budget", "1/run", "--budget", "2/day", "--budget", "9/month")
	r.expect(200)
	u.contains(u.clawd(0, r.remedy()...), "bot@"+r.vars["CLAWD_RUN_SESSION"], "$1.00 of $1.00 left")
	r.expect(200)
	u.clawd(0, r.remedy()...)
	u.contains(u.clawd(0, r.remedy()...), "topped up  bot  $1.00, $1.00 of $3.00 left")
	r.expect(200, 402)
	u.billed(3, 3)
	u.contains(r.end(), "spent $3.00 of $3.00 in this run")
	u.lacks(u.clawd(0, "budget", "list", "--addr", "run")+u.clawd(0, "agents", "list", "--addr", "run"), "bot@")
}

func TestTopUpOfAnAgentReachesItsOnlyRun(t *testing.T) {
	u := newRunUser(t)
	r := u.start("--budget", "1/run")
	r.expect(200, 402)
	u.lacks(u.clawd(0, "budget", "top-up", "bot", "1", "--addr", "run")+u.clawd(0, "budget", "list", "--addr", "run"), "ceiling", "$1000000", "$1,000,000")
	r.expect(200, 402)
	r.end()
	u.contains(u.clawd(1, "budget", "top-up", "bot", "1", "--addr", "run"), "has no budget")
}

// Earlier releases gave an agent with budgets per run a daily budget of a million dollars.
func TestRunReplacesTheCeilingOfEarlierReleases(t *testing.T) {
	u := newRunUser(t)
	u.clawd(0, "policy", "set", "bot", "--limit", "money=1000000,name=run-ceiling,window=day,mode=strict", "--addr", "run")
	u.clawd(0, "consume", "bot", "--money", "3", "--addr", "run")
	u.start("--budget", "1/run").expect(200, 402)
	u.lacks(u.clawd(0, "budget", "list", "--addr", "run"), "ceiling")
}

func TestDenialByAnotherLimitNamesNoTopUpOfMoney(t *testing.T) {
	u := newRunUser(t)
	u.clawd(0, "policy", "set", "bot", "--limit", "requests=1,window=day", "--addr", "run")
	r := u.start("--budget", "9/week")
	r.expect(200, 402)
	u.lacks(r.end(), "top-up")
}

func TestNestedRunSpendsWithinItsParent(t *testing.T) {
	u := newRunUser(t)
	outer := u.start("--budget", "4/run", "--budget", "5/day")
	inside := outer.inside()
	small := inside.start("--budget", "1/run")
	small.expect(200, 402)
	u.contains(small.end(), "spent $1.00 of $1.00 in this run in 1 call")
	daily := inside.start("--budget", "1/day")
	daily.expect(200, 402)
	daily.end()
	again := inside.start()
	again.expect(402)
	again.end()

	large := inside.start("--budget", "none/day", "--budget", "50/run")
	exhaust(large, outer)
	large.end()
	u.billed(4, 4)
	u.contains(inside.clawd(2, "run", "--free", "openai", "true"), "give --free to the outer clawd run")
	u.contains(outer.end(), "spent $4.00 of $4.00 in this run in 4 calls")
	u.contains(u.clawd(0, "statusline", "bot"), "$1.00 of $5.00 left today")
}

func TestProgramReadsItsBudgetAndCannotChangeIt(t *testing.T) {
	u := newRunUser(t)
	r := u.start("--budget", "3/day", "--tag", "shop")
	inside := r.inside()
	r.expect(200)
	u.contains(inside.clawd(0, "statusline"), "$2.00 of $3.00 left today\n")
	u.contains(u.clawd(0, "statusline"), "bot $2.00 of $3.00 left today\n")
	u.contains(inside.clawd(0, "usage", "bot", "--addr", "run", "--group-by", "tag"), "shop", "1 USD")
	u.contains(inside.clawd(0, "budget", "list", "--addr", "run"), "$2.00")
	for _, change := range []string{"reset bot", "budget top-up bot 5", "policy delete bot", "key list", "price set m --input-per-million 0 --output-per-million 0"} {
		u.contains(inside.clawd(1, append(strings.Fields(change), "--addr", "run")...), "can only read")
	}
	r.expect(200, 200, 402)
	hook := inside.command("statusline", "--hook")
	hook.Stdin = strings.NewReader(`{"hook_event_name":"PostToolUse","session_id":"s"}`)
	advice, err := hook.Output()
	must(err)
	u.contains(string(advice), `"hookEventName":"PostToolUse"`, "95% of the budget")
}

func TestBudgetOfARunWorksBesideACluster(t *testing.T) {
	u := newRunUser(t)
	n, err := node.Open(t.Context(), node.Options{
		Name: "n1", DataDir: t.TempDir(), HTTPAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0",
	})
	must(err)
	t.Cleanup(func() { must(n.Close(context.Background())) })
	<-n.Ready()
	u.clawd(0, "price", "set", "m", "--addr", n.HTTPAddr(), "--input-per-million", "0", "--output-per-million", "100")
	u.env = append(u.env, "XDG_STATE_HOME=/dev/null/unwritable")
	r := u.start("--addr", n.HTTPAddr(), "--budget", "1/run")
	r.expect(200, 402)
	u.contains(r.inside().clawd(0, "statusline"), "$0.00 of $1.00 left in this run")
	u.contains(r.inside().clawd(0, "usage", "bot", "--addr", "run"), "1 USD")
	u.contains(r.inside().clawd(1, "usage", "another", "--addr", "run"), "can only read")
	u.contains(r.end(), "spent $1.00 of $1.00 in this run")
}

func TestRunSlowsABurst(t *testing.T) {
	u := newRunUser(t)
	r := u.start("--budget", "2/10m")
	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() { r.call("") })
	}
	callers.Wait()
	u.billed(2, 2)
	status, body := r.call("")
	if status != http.StatusTooManyRequests || !strings.Contains(body, "try again in 4m") && !strings.Contains(body, "try again in 5m") {
		t.Errorf("status %d, want 429 and about five minutes: %s", status, body)
	}
	u.contains(r.end(), "spent $2.00 in 2 calls of this run; its budget is $2.00 per 10m")
	u.start("--budget", "none/10m", "--budget", "1/1s").expect(200, 200) // The second call waits.
}

func TestRunReportsToPrograms(t *testing.T) {
	u := newRunUser(t)
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(u.home, name))
		must(err)
		return string(text)
	}
	must(os.MkdirAll(filepath.Join(u.home, ".git"), 0o700))
	must(os.WriteFile(filepath.Join(u.home, ".git/HEAD"), []byte("ref: refs/heads/main\n"), 0o600))
	must(os.WriteFile(filepath.Join(u.home, "outputs"), []byte("earlier=1\n"), 0o600))
	u.env = append(u.env, "GITHUB_STEP_SUMMARY=summary", "GITHUB_OUTPUT=outputs")
	u.contains(u.clawd(2, "run", "--budget", "1/day", "--report", "missing/report.json", "true"), "cannot write the report")
	r := u.start("--budget", "1.50/run", "--report", "report.json")
	r.expect(200, 200, 402, 402)
	r.end()
	tag := filepath.Base(u.home) + "@main"
	u.contains(read("report.json"), `"spent": "1.5"`, `"estimated": "0"`, `"calls": 2`, `"denied": 2`, `"model": "m"`, `"tag": "`+tag+`"`)
	u.contains(read("outputs"), "earlier=1\n", "\ncost_usd=1.5\n", "\ndenied=2\n")
	u.contains(read("summary"), "| $1.50 | $0.00 | 2 | 2 | $0.00 of $1.50 left in this run |", "| <code>m</code> | 2 | 15000 | $1.50 |")
	u.contains(u.clawd(0, "usage", "--addr", "run", "--group-by", "tag"), tag)
	u.contains(u.shell("clawd run --budget 1/run --report /dev/stdout echo mine >log; cat log"), "mine\n{")
	u.lacks(read("outputs"), "denied=0", "cost_usd=0")
}

func TestRunLowersTheBudgetForThinkingLast(t *testing.T) {
	n := newInternet(t)
	const url, call = "https://api.anthropic.com/v1/messages", `{"model":"m","max_tokens":%d,"thinking":{"type":"enabled","budget_tokens":%d},"messages":[]}`
	r := n.start("--budget", "3.70/run")
	r.post(url, "Bearer sk-own", fmt.Sprintf(call, 32000, 31999), 200)
	n.got("api.anthropic.com/v1/messages Bearer sk-own " + fmt.Sprintf(call, 32000, 31999))
	r.post(url, "Bearer sk-own", fmt.Sprintf(call, 32000, 31999), 200)
	n.got("api.anthropic.com/v1/messages Bearer sk-own " + fmt.Sprintf(call, 5000, 4096))
	r.post(url, "Bearer sk-own", fmt.Sprintf(call, 32000, 31999), 402)
	n.billed(3.7, 3.7)
}

const claudeURL, claudeLogin = "https://api.anthropic.com/v1/messages", "Bearer sk-ant-oat01-made-up"

// answerWith sets the headers of the next answers, each as NAME=VALUE behind a prefix.
func (n *internet) answerWith(prefix, fields string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.plan = http.Header{}
	for field := range strings.FieldsSeq(fields) {
		name, value, _ := strings.Cut(field, "=")
		n.plan.Set(prefix+name, value)
	}
}

func (n *internet) claudePlan(fields string) { n.answerWith("anthropic-ratelimit-unified-", fields) }

func TestPlanCoversCallsUpToItsShare(t *testing.T) {
	n := newInternet(t)
	n.claudePlan("5h-utilization=0.1 7d-utilization=0.79")
	plain := n.start("--budget", "1/day")
	plain.post(claudeURL, claudeLogin, dollarCall, 200)
	n.contains(plain.end(), "spent $1.00 of $1.00", "a subscription has covered 1 call", "--plan")

	r := n.start("--plan", "80%")
	r.post(claudeURL, "Bearer sk-ant-api03-a-key", dollarCall, 402)
	r.post(claudeURL, claudeLogin, dollarCall, 200)
	n.contains(r.inside().clawd(0, "statusline"), "plan at 79% of 80%")
	n.claudePlan("5h-utilization=0.1 7d-utilization=0.8")
	r.post(claudeURL, claudeLogin, dollarCall, 200)
	r.post(claudeURL, claudeLogin, dollarCall, 402)
	n.contains(r.end(), "$0.00 of it in 2 calls", "the plan has covered 2 calls of 2", "the 7d window of the plan is at 80%")
	n.start("--plan", "80%").post(claudeURL, claudeLogin, dollarCall, 402)
	n.start("--plan", "90%").post(claudeURL, claudeLogin, dollarCall, 200)
}

func TestPaidCallsBesideAPlanStopAtTheBudget(t *testing.T) {
	n := newInternet(t)
	r := n.start("--plan", "100%", "--budget", "2/run")
	n.claudePlan("5h-utilization=0.99")
	for range 3 {
		r.post(claudeURL, claudeLogin, dollarCall, 200)
	}
	n.claudePlan("5h-utilization=1 status=rejected overage-status=allowed")
	for _, status := range []int{200, 200, 402} {
		r.post(claudeURL, claudeLogin, dollarCall, status)
	}
	n.contains(r.end(), "spent $2.00 of $2.00 in this run", "covered 3 calls of 5", "the plan is used up")
}

func TestWithoutMoneyOneCallFindsOutWhetherAPlanPays(t *testing.T) {
	n := newInternet(t)
	n.claudePlan("renamed-utilization=0.1")
	r := n.start("--plan", "100%", "--budget", "0/day")
	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() {
			if _, err := postThrough(r.transport(), claudeURL, claudeLogin, dollarCall); err != nil {
				t.Error(err)
			}
		})
	}
	callers.Wait()
	n.contains(r.end(), "spent $1.00 of $0.00 today", "showed no plan that clawd knows")

	next := n.start("--plan", "100%")
	next.post(claudeURL, claudeLogin, dollarCall, 402)
	n.billed(1, 1)
	n.claudePlan("5h-utilization=0.1") // A covered model must not open the way for the paid one.
	next.post(claudeURL, claudeLogin, strings.Replace(dollarCall, `"m"`, `"claude-haiku-4-5"`, 1), 200)
	next.post(claudeURL, claudeLogin, dollarCall, 402)
}

func TestPlanMetersCompressedCallsOfAChatGPTLogin(t *testing.T) {
	n := newInternet(t)
	r := n.start("--plan", "100%", "--budget", "1/day")
	const call = `{"model":"m","input":"Hi"}`
	encoder, err := zstd.NewWriter(nil)
	must(err)
	defer encoder.Close()
	post := func(body string, want int) {
		t.Helper()
		request, err := http.NewRequest(http.MethodPost, "https://chatgpt.com/backend-api/codex/responses", bytes.NewReader(encoder.EncodeAll([]byte(body), nil)))
		must(err)
		request.Header = http.Header{"Authorization": {"Bearer login"}, "Chatgpt-Account-Id": {"a"}, "Content-Encoding": {"zstd"}}
		transport := r.transport()
		defer transport.CloseIdleConnections()
		answer, err := transport.RoundTrip(request)
		must(err)
		must(answer.Body.Close())
		if answer.StatusCode != want {
			t.Errorf("status %d, want %d", answer.StatusCode, want)
		}
	}
	n.answerWith("x-codex-primary-", "used-percent=99 window-minutes=300")
	post(call, 200)
	post(call, 200)
	n.got("chatgpt.com/backend-api/codex/responses Bearer login " + call)
	post(strings.Repeat(" ", 33<<20), http.StatusRequestEntityTooLarge)
	n.answerWith("x-codex-primary-", "used-percent=100 window-minutes=300")
	post(call, 200)
	n.contains(r.inside().clawd(0, "statusline"), "$0.00 of $1.00 left today")
	post(call, 402)
	n.contains(r.end(), "spent $1.00 of $1.00 today", "$1.00 of this run is estimated", "covered 2 calls of 3")
}
