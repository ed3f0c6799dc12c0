package sidecar_test

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/rating"
)

func TestACallCostsWhatTheModelReports(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		resp, text := w.do(http.MethodPost, "/openai/v1/chat/completions?a=b%2Fc", "a", chat)
		if resp.StatusCode != http.StatusOK || !strings.Contains(text, "Hello") {
			t.Fatalf("got %d %s", resp.StatusCode, text)
		}
		last := w.last.Load()
		if got := last.URL.String(); got != "/base/v1/chat/completions?a=b%2Fc" {
			t.Errorf("the provider got %s", got)
		}
		if last.Header.Get("Authorization") != "Bearer provider-key" || last.Header.Get("X-Clawd-Agent") != "" ||
			last.Header.Get("X-Forwarded-For") != "" {
			t.Errorf("the provider got the headers %v", last.Header)
		}
		w.charged("a", used)

		// The agent can also be part of the base URL.
		w.do(http.MethodPost, "/agent/team%2Fb/openai/v1/chat/completions", "a", chat)
		w.charged("team/b", used)
		w.charged("a", used)
		statement, err := w.cl.Usage.Statement(t.Context(), "a", client.StatementOptions{})
		if err != nil || len(statement.Items) == 0 {
			t.Errorf("the usage is not on the bill: %+v, %v", statement, err)
		}
		w.counted(`clawd_gateway_requests_total{gateway="sidecar",result="answered"} 2`,
			`clawd_sidecar_tokens_total{upstream="openai"} 240`,
			`clawd_sidecar_upstream_calls_total{result="ok",upstream="openai"} 2`, `clawd_sidecar_settlements_lost_total 0`)
	})
}

func TestStreamsAreMetered(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		stream := strings.Replace(chat, "{", `{"stream":true,`, 1)
		_, text := w.do(http.MethodPost, completions, "a", stream)
		if want := "data: {\"choices\":[{\"delta\":{\"content\":\"Hello\"}}]}\n\ndata: [DONE]\n\n"; text != want {
			t.Errorf("got %q, want %q", text, want)
		}
		w.charged("a", used)
		_, text = w.do(http.MethodPost, completions, "a", strings.Replace(stream, "{", `{"stream_options":{"include_usage":true},`, 1))
		if !strings.Contains(text, "prompt_tokens") {
			t.Errorf("the program asked for the usage and got %q", text)
		}
		w.charged("a", 2*used)
		w.do(http.MethodPost, "/openai/v1/messages", "a", stream)
		w.charged("a", 3*used)
	})
}

func TestADenialReachesNoModel(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		if _, err := w.cl.Agents.Consume(t.Context(), "a", capacity); err != nil {
			t.Fatal(err)
		}
		resp, text := w.do(http.MethodPost, completions, "a", chat)
		if resp.StatusCode != http.StatusPaymentRequired || resp.Header.Get("X-Should-Retry") != "false" ||
			resp.Header.Get("Retry-After") != "" {
			t.Errorf("got %d %v", resp.StatusCode, resp.Header)
		}
		if !strings.Contains(text, `"budget_exceeded"`) || !strings.Contains(text, "a has reached its rate limit") {
			t.Errorf("got %s", text)
		}
		if n := w.calls.Load(); n != 0 {
			t.Errorf("%d calls reached the model", n)
		}
		resp, text = w.do(http.MethodPost, completions, "b", chatWithPrompt(2*capacity))
		if resp.StatusCode != http.StatusPaymentRequired || !strings.Contains(text, "can ever have") {
			t.Errorf("a call beyond the capacity: got %d %s", resp.StatusCode, text)
		}
		if _, err := w.cl.Agents.Stop(t.Context(), "c", "runs in a loop"); err != nil {
			t.Fatal(err)
		}
		if resp, text = w.do(http.MethodPost, completions, "c", chat); resp.StatusCode != http.StatusPaymentRequired ||
			!strings.Contains(text, "c is stopped: runs in a loop") {
			t.Errorf("a stopped agent: got %d %s", resp.StatusCode, text)
		}
		w.counted(`clawd_gateway_requests_total{gateway="sidecar",result="denied"} 3`)
	})
}

func TestWhatIsNotMetered(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		for _, c := range []struct {
			method, path string
			status       int
		}{
			{http.MethodGet, "/openai/v1/models", http.StatusOK},
			{http.MethodGet, "/openai/v1/batches", http.StatusOK},
			{http.MethodPost, "/openai/v1/files", http.StatusOK},
			{http.MethodPost, "/openai/v1/messages/count_tokens", http.StatusOK},
			{http.MethodPost, "/openai/v1/batches", http.StatusBadRequest},
			{http.MethodGet, "/openai/v1/realtime", http.StatusBadRequest},
			{http.MethodPost, "/other/v1/chat/completions", http.StatusNotFound},
			{http.MethodPost, "/openai/v1/b%61tches", http.StatusBadRequest},
			{http.MethodPost, "/openai/v1//batches", http.StatusBadRequest},
			{http.MethodPost, "/openai/v1/Batches", http.StatusBadRequest},
			{http.MethodPost, "/openai/v1/files/../chat/completions", http.StatusNotFound},
			{http.MethodPost, "/", http.StatusNotFound},
		} {
			body := map[string]string{http.MethodPost: chat}[c.method]
			if resp, text := w.do(c.method, c.path, "a", body); resp.StatusCode != c.status {
				t.Errorf("%s %s: got %d %s, want %d", c.method, c.path, resp.StatusCode, text, c.status)
			}
		}
		w.charged("a", 0)
	})
}

func TestAServiceCostsATokenOrWhatTheHeaderSays(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		w.do(http.MethodGet, "/search/q", "a", "")
		w.charged("a", 1)
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, w.url+"/agent/a/search/q", nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			cost   string
			status int
		}{{"30", http.StatusOK}, {"0", http.StatusBadRequest}, {"x", http.StatusBadRequest}} {
			r.Header.Set("X-Clawd-Tokens", c.cost)
			resp, err := w.http.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			if err := resp.Body.Close(); err != nil {
				t.Error(err)
			}
			if resp.StatusCode != c.status {
				t.Errorf("a cost of %q: got %d, want %d", c.cost, resp.StatusCode, c.status)
			}
		}
		w.charged("a", 31)
	})
}

// classified is an answer with a tier, and with tokens that were written to a cache.
func classified(w http.ResponseWriter, _ *http.Request) {
	_, _ = io.WriteString(w, `{"usage":{"input_tokens":100,"cache_creation_input_tokens":400,"output_tokens":0,"service_tier":"priority"}}`)
}

func TestClassesHaveTheirPricesAndUseUpMoney(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		thousandths := map[string]rating.Nano{"gpt-4o": 1, "gpt-4o#priority": 2, "gpt-4o#priority#cache-write": 3}
		for model, perToken := range thousandths {
			must(w.cl.Prices.Put(t.Context(), client.Price{Model: model, Currency: "USD", InputPerMillion: perToken * 1000 * rating.Unit}))
		}
		var budget client.Policy
		w.check(json.Unmarshal([]byte(`{"name":"a","limits":[{"name":"spend","unit":"money","capacity":"1",
			"refill_rate":"1","interval_seconds":86400}]}`), &budget))
		must(w.cl.Policies.Put(t.Context(), budget))
		w.answerWith(classified)
		w.call(http.StatusOK, "a", chat)
		var bill client.Statement
		if !eventually(func() bool {
			bill = must(w.cl.Usage.Statement(t.Context(), "a", client.StatementOptions{}))
			return bill.Total == (2*100+3*400)*rating.Unit/1000 &&
				len(must(w.cl.Holds.List(t.Context(), "a", client.ListOptions{})).Holds) == 0
		}) {
			t.Fatalf("the bill is %+v", bill)
		}
		w.call(http.StatusPaymentRequired, "a", chat)
	})
}

func TestAModelWithAnInvalidNameIsSettled(t *testing.T) {
	inBoth(t, setup{}, func(_ *testing.T, w *world) {
		w.call(http.StatusOK, "a", strings.Replace(chat, "gpt-4o", strings.Repeat("m", 200), 1))
		w.charged("a", used)
	})
}

func TestBodiesPassUnchanged(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{inNode: true})
	w.answerWith(func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) })
	for _, body := range []string{"", chat, chatWith(`"padding" : "` + strings.Repeat("<0123456789>", 20_000) + `"`)} {
		for _, path := range []string{completions, "/openai/v1/files", "/search/"} {
			if _, text := w.do(http.MethodPost, path, "a", body); text != body {
				t.Errorf("%s: %d bytes became %.100q", path, len(body), text)
			}
		}
	}
}
