//go:build system

package e2e

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

const completion = `{"model":"llama3.2","system_fingerprint":"fp_ollama","choices":[],"usage":{"prompt_tokens":10,"completion_tokens":20}}`

// front is a node whose sidecar has the upstream "own".
type front struct {
	*cluster.Node
	t       *testing.T
	sidecar string
	key     string
}

func frontsOf(t *testing.T, count int, suffix string, server http.HandlerFunc) (fronts []*front) {
	t.Parallel()
	upstream := httptest.NewServer(server)
	t.Cleanup(upstream.Close)
	f := newCluster(t)
	for i := range count {
		addr, err := process.FreeAddr()
		must(t, err)
		n := add(t, f, fmt.Sprint("n", i), "--sidecar-addr", addr, "--sidecar-model", "own="+upstream.URL+suffix, "--sidecar-agent-header", "X-User")
		fronts = append(fronts, &front{Node: n, t: t, sidecar: "http://" + addr + "/own"})
	}
	must(t, f.StartAll(within(t, time.Minute)))
	return fronts
}

func (f *front) open(ctx context.Context, method, url, agent, body string) (*http.Response, error) {
	req, _ := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("X-User", agent)
	if f.key != "" {
		req.Header.Set("Authorization", "Bearer "+f.key)
	}
	return http.DefaultClient.Do(req)
}

// send returns the status and the body.
func (f *front) send(method, url, agent, body string) string {
	resp, err := f.open(f.t.Context(), method, url, agent, body)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return fmt.Sprintf("%d %s", resp.StatusCode, text)
}

func (f *front) expect(got, status, part string) {
	f.t.Helper()
	if !strings.HasPrefix(got, status) || !strings.Contains(got, part) {
		f.t.Errorf("got %s\nwant %s with %s", got, status, part)
	}
}

func (f *front) put(path, body string) {
	f.t.Helper()
	f.expect(f.send(http.MethodPut, baseOf(f.Node)+path, "", body), "20", "")
}

func (f *front) chat(agent, members string) string {
	return f.send(http.MethodPost, f.sidecar+"/v1/chat/completions", agent, `{"messages":[],`+members+`}`)
}

func (f *front) awaitQueue(running, waiting int) (queue wire.PoolQueue) {
	f.t.Helper()
	must(f.t, cluster.Until(within(f.t, time.Minute), func(ctx context.Context) error {
		p, err := f.Client.Pools.Get(ctx, "gpu", 10)
		if err != nil {
			return err
		}
		if queue = *p.Queue; queue.Running != running || queue.Waiting != waiting {
			return fmt.Errorf("the queue is %+v", queue)
		}
		return nil
	}))
	return queue
}

const fiveAMonth = `{"name":"money","unit":"money","capacity":5,"window":{"unit":"month"},"mode":"strict"}`

func TestThreeNodesShareTheSlotsOfAServerAndOutliveTheDecidingOne(t *testing.T) {
	var arrived atomic.Int64
	release := make(chan struct{})
	fronts := frontsOf(t, 3, "", func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			arrived.Add(1)
			select {
			case <-release:
			case <-t.Context().Done():
			}
			fmt.Fprint(w, completion)
		}
	})
	fronts[0].put("/v1/pools/gpu", `{"upstream":"own","max_calls":2}`)
	for _, f := range fronts {
		f.awaitQueue(0, 0)
	}
	for i, f := range fronts {
		if f.Name == f.awaitQueue(0, 0).Node {
			fronts[i], fronts[2] = fronts[2], f
		}
	}
	var calls sync.WaitGroup
	for i := range 6 {
		f := fronts[i%2]
		calls.Go(func() { f.expect(f.chat("bot", `"model":"m","max_tokens":32000`), "200", "usage") })
	}
	fronts[2].awaitQueue(2, 4)
	must(t, cluster.Until(within(t, time.Minute), func(context.Context) error {
		holds := fronts[2].send(http.MethodGet, baseOf(fronts[2].Node)+"/v1/agents/bot/reservations", "", "")
		if arrived.Load() != 2 || strings.Count(holds, `"id"`) != 2 {
			return fmt.Errorf("the server has %d calls, and only those may have holds: %s", arrived.Load(), holds)
		}
		return nil
	}))
	must(t, fronts[2].Kill())
	close(release)
	calls.Wait()
	fronts[0].awaitQueue(0, 0)
}

func TestARatePoolCountsWhatCallsUseBesideBudgetsAndThroughParents(t *testing.T) {
	f := frontsOf(t, 1, "", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, completion) })[0]
	const rate = `"capacity":100000,"refill_rate":1,"interval_seconds":1`
	f.put("/v1/pools/gpu", `{"capacity_per_second":50}`)
	f.put("/v1/policies/ada", `{`+rate+`,"pool":"gpu","limits":[`+fiveAMonth+`]}`)
	f.put("/v1/policies/team", `{`+rate+`,"pool":"gpu"}`)
	f.put("/v1/policies/bob", `{"parent":"team"}`)
	for _, agent := range []string{"ada", "bob", "ada"} {
		f.expect(f.chat(agent, `"model":"gpt-4o","max_tokens":16000`), "200", "usage")
	}
	f.expect(f.send(http.MethodPost, baseOf(f.Node)+"/v1/agents/bob/consume?wait_ms=20000", "", `{"tokens":50000}`), "200", "")
	f.expect(f.chat("ada", `"model":"gpt-4o"`), "402", "the server is busy") // for more than five minutes
}

func TestOllamaIsRecognisedUnderAnyName(t *testing.T) {
	f := frontsOf(t, 1, "/v1", func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/":
			fmt.Fprint(w, "Ollama is running")
		case "/api/tags":
			fmt.Fprint(w, `{"models":[{"name":"alias:latest","remote_host":"https://ollama.example"}]}`)
		case "/v1/chat/completions":
			fmt.Fprint(w, completion)
		case "/v1/messages":
			w.Header().Set("Content-Type", "text/event-stream")
			fmt.Fprint(w, `data: {"type":"message_start","message":{"usage":{"input_tokens":97,"output_tokens":0}}}`+"\n\n",
				`data: {"type":"message_delta","delta":{"stop_reason":"end_turn"},"usage":{"input_tokens":42,"output_tokens":8}}`+"\n\n",
				`data: {"type":"message_stop"}`+"\n\n")
		}
	})[0]
	f.put("/v1/policies/ada", `{"limits":[`+fiveAMonth+`]}`)
	for _, model := range []string{"my-own-model", "gpt-4o"} {
		f.expect(f.chat("ada", `"model":"`+model+`"`), "200", "usage")
		f.expect(f.send(http.MethodGet, baseOf(f.Node)+"/v1/agents/ada/usage?group_by=model", "", ""), "200", "free/"+model)
	}
	for _, model := range []string{"big:120b-cloud", "alias"} {
		f.expect(f.chat("ada", `"model":"`+model+`"`), "402", "price")
	}

	f.expect(f.send(http.MethodPost, f.sidecar+"/v1/messages", "bob", `{"model":"m","max_tokens":9,"stream":true,"messages":[]}`), "200", "")
	if tokens, err := f.Consumed(t.Context(), "bob"); tokens != 50 {
		t.Errorf("the stream counts %d tokens, want the 50 of its last event: %v", tokens, err)
	}

	for _, role := range []string{"admin", "consumer"} {
		bin, err := cluster.Binary()
		must(t, err)
		create := exec.CommandContext(t.Context(), bin, "key", "create", "--role", role, "--addr", baseOf(f.Node))
		create.Env = append(os.Environ(), "OPENCLAW_API_KEY="+f.key)
		out, err := create.Output()
		must(t, err)
		f.key = regexp.MustCompile(`ock_[\w-]{30,}`).FindString(string(out))
		want := map[string]string{"admin": "200", "consumer": "403"}[role]
		for _, path := range []string{"/api/delete", "/api//pull/", "/slots/0", "/v1/load_lora_adapter"} {
			f.expect(f.send(http.MethodPost, f.sidecar+path, role, `{"max_tokens":1}`), want, "")
		}
	}
}

func TestLlamaCppGetsANewConnectionForEachCallAndStopsWithItsClient(t *testing.T) {
	var connections sync.Map
	stopped := make(chan struct{})
	f := frontsOf(t, 1, "", func(w http.ResponseWriter, r *http.Request) {
		if _, reused := connections.LoadOrStore(r.RemoteAddr, true); reused {
			t.Error("a connection is used again, which the server may have closed")
		}
		if !r.Close {
			t.Error("a connection stays open, so a concurrent call could get it")
		}
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Server", "llama.cpp")
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprint(w, `data: {"choices":[{"delta":{"content":"Hi"}}]}`+"\n\n")
		if strings.Contains(string(body), "endless") {
			w.(http.Flusher).Flush()
			<-r.Context().Done()
			close(stopped)
		}
	})[0]
	f.put("/v1/prices/m", `{"currency":"USD","input_per_million":"1000","output_per_million":"1000"}`)
	f.put("/v1/policies/ada", `{"limits":[`+fiveAMonth+`]}`)
	for range 3 {
		f.expect(f.chat("ada", `"model":"m","max_tokens":9,"stream":true`), "200", "Hi")
	}
	f.expect(f.chat("ada", `"model":"m","max_tokens":9000`), "402", "money") // the own price applies

	resp, err := f.open(t.Context(), http.MethodPost, f.sidecar+"/v1/chat/completions", "ada",
		`{"model":"m","max_tokens":900,"stream":true,"user":"endless","messages":[]}`)
	must(t, err)
	bufio.NewScanner(resp.Body).Scan()
	must(t, resp.Body.Close())
	select {
	case <-stopped:
	case <-within(t, time.Minute).Done():
		t.Error("the server goes on without the client")
	}
}
