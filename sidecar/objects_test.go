package sidecar_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/sidecar"
)

// account is one account at OpenAI. It lists two files on a page, the oldest first.
type account struct {
	mu      sync.Mutex
	files   []string
	created int
}

func (a *account) serve(w http.ResponseWriter, r *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.created++
	body := string(must(io.ReadAll(r.Body)))
	path := strings.TrimPrefix(r.URL.Path, "/base/v1")
	w.Header().Set("Content-Type", "application/json")
	switch call := r.Method + " " + path; {
	case call == "POST /files":
		a.files = append(a.files, fmt.Sprint("file-Aa", a.created))
		fmt.Fprintf(w, `{"object":"file","id":%q}`, a.files[len(a.files)-1])
	case call == "GET /files":
		rest := a.files[slices.Index(a.files, r.URL.Query().Get("after"))+1:]
		var data []map[string]string
		for _, id := range rest[:min(2, len(rest))] {
			data = append(data, map[string]string{"id": id})
		}
		_ = json.NewEncoder(w).Encode(map[string]any{
			"object": "list", "data": data, "has_more": len(rest) > 2, "first_id": rest[0], "last_id": data[len(data)-1]["id"],
		})
	case call == "POST /responses" && strings.Contains(body, `"stream":true`):
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprintf(w, "event: response.created\ndata: {\"type\":\"response.created\",\"response\":{\"id\":\"resp_%d\"}}\n\n", a.created)
	case call == "POST /responses":
		fmt.Fprintf(w, `{"id":"resp_%d","usage":{"input_tokens":1,"output_tokens":1}}`, a.created)
	case call == "POST /messages/batches":
		fmt.Fprintf(w, `{"id":"msgbatch_%d","type":"message_batch","processing_status":"in_progress"}`, a.created)
	case call == "POST /conversations":
		fmt.Fprintf(w, `{"id":"conv_%d"}`, a.created)
	default:
		fmt.Fprint(w, `{}`)
	}
}

// borrower is an agent that uses the credential of the sidecar.
type borrower struct {
	*world
	key string
}

func sharedAccount(t *testing.T, modelCallsOnly bool) (one, two, operator borrower) {
	w := newWorld(t, setup{inNode: true, keys: true, settings: func(w *world, s *sidecar.Settings) {
		lending(w, s)
		s.ModelCallsOnly = modelCallsOnly
	}})
	w.answerWith((&account{files: []string{"file-old1", "file-old2", "file-old3"}}).serve)
	of := func(tenant string) borrower {
		return borrower{w, must(w.cl.Keys.Create(t.Context(), client.NewAPIKey{Role: "consumer", Tenant: tenant})).Key}
	}
	return of("one"), of("two"), of("default")
}

func (b borrower) ask(status int, call, body string) string {
	b.t.Helper()
	method, path, _ := strings.Cut(call, " ")
	calls := b.calls.Load()
	resp, text := b.do(method, "/openai/v1"+path, "a", body, "Authorization", "Bearer "+b.key)
	if resp.StatusCode != status || status != http.StatusOK && b.calls.Load() != calls {
		b.t.Errorf("%s %s: got %d %s after %d calls of the provider, want %d", call, body, resp.StatusCode, text, b.calls.Load()-calls, status)
	}
	return text
}

func (b borrower) create(call, body string) string {
	b.t.Helper()
	_, rest, _ := strings.Cut(b.ask(http.StatusOK, call, body), `"id":"`)
	id, _, _ := strings.Cut(rest, `"`)
	return id
}

func TestATenantReachesOnlyItsOwnObjectsAtTheProvider(t *testing.T) {
	t.Parallel()
	one, two, operator := sharedAccount(t, false)
	file := one.create("POST /files", "a contract")
	response := one.create("POST /responses", `{"model":"gpt-4o","input":"Hi"}`)
	streamed := one.create("POST /responses", `{"model":"gpt-4o","input":"Hi","stream":true}`)
	conversation := one.create("POST /conversations", `{}`)
	input := `[{"role":"user","content":[{"type":"input_file","file\u005fid":"` + file + `"}]}]`

	for _, c := range [][2]string{
		{"GET /files/" + file + "/content"},
		{"GET /responses/" + response},
		{"GET /responses/" + streamed + "/input_items"},
		{"GET /conversations/" + conversation + "/items"},
		{"POST /responses", `{"model":"gpt-4o","input":"Go on","previous_response_id":"` + response + `"}`},
		{"POST /responses", `{"model":"gpt-4o","input":"Go on","conversation":{"id":"` + conversation + `"}}`},
		{"POST /responses", `{"model":"gpt-4o","input":` + input + `}`},
		{"POST /responses/input_tokens", `{"model":"gpt-4o","input":` + input + `}`},
		{"DELETE /responses/" + response},
	} {
		two.ask(http.StatusNotFound, c[0], c[1])
		operator.ask(http.StatusNotFound, c[0], c[1])
		one.ask(http.StatusOK, c[0], c[1])
	}
	two.ask(http.StatusNotFound, "POST /conversations/"+two.create("POST /conversations", `{}`)+"/items", `{"items":`+input+`}`)

	// What clawd does not know belongs to the default tenant.
	one.ask(http.StatusNotFound, "GET /files/file-old1", "")
	one.ask(http.StatusNotFound, "GET /messages/batches/msgbatch_1/results", "")
	operator.ask(http.StatusOK, "GET /files/file-old1", "")

	// The first page at the provider has no file of tenant one.
	want := fmt.Sprintf(`{"data":[{"id":%q}],"first_id":%[1]q,"has_more":false,"last_id":%[1]q,"object":"list"}`, file)
	if got := one.ask(http.StatusOK, "GET /files", ""); got != want {
		t.Errorf("the owner lists %s, want %s", got, want)
	}
	if got := two.ask(http.StatusOK, "GET /files", ""); strings.Contains(got, "file-") {
		t.Errorf("a tenant without files lists %s", got)
	}
	if got := operator.ask(http.StatusOK, "GET /files?after=file-old2", ""); strings.Contains(got, file) || !strings.Contains(got, "file-old3") {
		t.Errorf("the default tenant lists %s", got)
	}
}

func TestOnlyAPostBorrowsTheCredentialAsAModelCall(t *testing.T) {
	t.Parallel()
	one, _, _ := sharedAccount(t, false)
	one.ask(http.StatusForbidden, "GET /organization/usage/completions", `{"model":"gpt-4o"}`)
	one.ask(http.StatusForbidden, "POST /organization/usage/completions?_method=GET", `{"model":"gpt-4o"}`)
}

func TestAStoppedAgentGetsNoFreeRouteEither(t *testing.T) {
	t.Parallel()
	_, _, operator := sharedAccount(t, false)
	must(operator.cl.Agents.Stop(t.Context(), "a", "a loop"))
	operator.ask(http.StatusTooManyRequests, "DELETE /files/file-old1", "")
	operator.ask(http.StatusTooManyRequests, "GET /models", "")
}

func TestTheCredentialCanBeRestrictedToModelCalls(t *testing.T) {
	t.Parallel()
	one, two, _ := sharedAccount(t, true)
	for _, call := range []string{"POST /files", "GET /files", "GET /responses/resp_1", "GET /messages/batches"} {
		one.ask(http.StatusForbidden, call, "")
	}
	sent := "/messages/batches/" + one.create("POST /messages/batches", batch)
	for _, c := range []struct{ key, agent, path string }{{two.key, "a", sent}, {one.key, "colleague", sent}, {one.key, "a", sent + "0"}} {
		// The calls of the provider prove nothing here, because the sidecar polls for the batch.
		resp, text := one.do("GET", "/openai/v1"+c.path, c.agent, "", "Authorization", "Bearer "+c.key)
		if resp.StatusCode != http.StatusForbidden {
			t.Errorf("%s asks for %s, and gets %d %s", c.agent, c.path, resp.StatusCode, text)
		}
	}
	one.ask(http.StatusOK, "GET "+sent, "")
	one.ask(http.StatusOK, "GET "+sent+"/results", "")
	// These are calls of models, too. Another program may fetch their results.
	one.ask(http.StatusOK, "POST /videos", `{"model":"sora-2"}`)
	one.ask(http.StatusOK, "POST /responses", `{"model":"gpt-4o","background":true}`)
	one.ask(http.StatusOK, "GET /models", "")
	one.ask(http.StatusOK, "POST /responses/input_tokens", `{"model":"gpt-4o","input":"Hi"}`)
	response := one.create("POST /responses", `{"model":"gpt-4o","input":"Hi"}`)
	one.ask(http.StatusOK, "POST /responses", `{"model":"gpt-4o","input":"Go on","previous_response_id":"`+response+`"}`)
}
