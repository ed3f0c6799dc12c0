package sidecar_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"mime/multipart"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/sidecar"
)

// capAt gives the agent a limit of dollars, and the model m a price of a dollar for a thousand tokens.
func (w *world) capAt(dollars int, mode string) {
	const price = 1000 * rating.Unit
	must(w.cl.Prices.Put(w.t.Context(), client.Price{Model: "m", Currency: "USD", InputPerMillion: price, OutputPerMillion: price}))
	var p client.Policy
	const form = `{"name":"a","limits":[{"name":"spend","unit":"money","capacity":"%d","window":{"unit":"month"},"mode":%q}]}`
	w.check(json.Unmarshal(fmt.Appendf(nil, form, dollars, mode), &p))
	must(w.cl.Policies.Put(w.t.Context(), p))
}

// owes waits until the statement of the agent has an amount, in thousandths of a dollar.
func (w *world) owes(thousandths rating.Nano) {
	w.t.Helper()
	var bill client.Statement
	if !eventually(func() bool {
		bill = must(w.cl.Usage.Statement(w.t.Context(), "a", client.StatementOptions{}))
		return len(bill.Items) > 0 && bill.Total == thousandths*rating.Unit/1000
	}) {
		w.t.Fatalf("the bill is %+v, want %d thousandths", bill, thousandths)
	}
}

func TestALimitOfMoneyRefusesWhatTheSidecarCannotRead(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		w.capAt(100, "eventual")
		const body = `{"model":"m","messages":[]}`
		for _, c := range []struct{ method, path, body, cause string }{
			{http.MethodPost, completions, "\ufeff" + body, "cannot read the body"},
			{http.MethodPost, completions, strings.Join(strings.Split(body, ""), "\x00") + "\x00", "cannot read the body"},
			{http.MethodPost, completions, `{"model":"m","Model":"dear"}`, "cannot read the body"},
			{http.MethodPost, completions, `{"model":"m",/**/"n":9}`, "cannot read the body"},
			{http.MethodPost, completions, body + body, "cannot read the body"},
			{http.MethodPost, "/openai/v1/agents/completions", body, "does not know this route"},
			{http.MethodPost, "/openai/v1/conversations", `{"model":"m","inputs":"Hello"}`, "does not know this route"},
			{http.MethodGet, "/openai/v1/models", body, "does not know this route"},
		} {
			if resp, text := w.do(c.method, c.path, "a", c.body); resp.StatusCode == http.StatusOK || !strings.Contains(text, c.cause) {
				t.Errorf("%s %q: got %d %s", c.path, c.body, resp.StatusCode, text)
			}
		}
		if n := w.calls.Load(); n != 0 {
			t.Errorf("%d calls reached the model", n)
		}
		w.send(http.StatusOK, http.MethodPost, "/openai/v1/conversations", `{"items":[]}`)
	})
}

func TestTheTokenCounterAndALowerMaximumLetACallFit(t *testing.T) {
	t.Parallel()
	prompt := strings.Repeat("word ", 1000)
	for path, c := range map[string]struct{ body, counter, count, lowered string }{
		"/v1/messages": {
			`{"model":"m","max_tokens":9000,"messages":[{"content":"%s"}]}`, "/v1/messages/count_tokens", "input_tokens", `"max_tokens":`,
		},
		"/v1/responses": {
			`{"model":"m","max_output_tokens":9000,"input":"%s"}`, "/v1/responses/input_tokens", "input_tokens", `_tokens":`,
		},
		"/v1beta/models/m:generateContent": {
			`{"contents":[{"parts":[{"text":"%s"}]}]}`, "/v1beta/models/m:countTokens", "totalTokens",
			`"generationConfig":{"maxOutputTokens":`,
		},
		"/model/m/converse": {
			`{"messages":[{"content":[{"text":"%s"}]}],"inferenceConfig":{}}`, "/model/m/count-tokens", "inputTokens", `{"maxTokens":`,
		},
	} {
		t.Run(path, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, setup{inNode: true, settings: func(w *world, s *sidecar.Settings) { lending(w, s); s.LowerOutput = true }})
			w.capAt(3, "strict")
			w.answerWith(func(out http.ResponseWriter, r *http.Request) {
				switch body := must(io.ReadAll(r.Body)); {
				case !json.Valid(body) || !bytes.Contains(body, []byte(prompt)) || r.Header.Get("Authorization") != "Bearer sk-lent":
					http.Error(out, "invalid", http.StatusBadRequest)
				case r.URL.Path == "/base"+c.counter:
					fmt.Fprintf(out, `{%q:1000}`, c.count)
				default:
					_, _ = out.Write(body)
				}
			})
			_, sent := w.do(http.MethodPost, "/openai"+path, "a", fmt.Sprintf(c.body, prompt), "Authorization", "Bearer "+callerKey)
			_, rest, _ := strings.Cut(sent, c.lowered)
			var most int
			if _, err := fmt.Sscanf(rest, "%d", &most); err != nil || most < 1800 || most > 2000 {
				t.Fatalf("the model got a maximum of %d in %.300s", most, sent)
			}
			w.owes(1000 + rating.Nano(len(sent)+3)/4) // the answer states no usage, so its size counts
		})
	}
}

func TestAliasesAndFreeUpstreamsPassALimitOfMoney(t *testing.T) {
	inBoth(t, setup{settings: func(w *world, s *sidecar.Settings) {
		s.Models, s.Free, s.ModelMap = append(s.Models, "local="+w.URL), []string{"local"}, []string{"openai/prod=m"}
	}}, func(_ *testing.T, w *world) {
		w.capAt(100, "strict")
		const body = `{"model":"m","max_tokens":100,"messages":[]}`
		w.send(http.StatusPaymentRequired, http.MethodPost, "/openai/openai/deployments/other/chat/completions", body)
		w.send(http.StatusOK, http.MethodPost, "/openai/openai/deployments/prod/chat/completions", body)
		w.send(http.StatusOK, http.MethodPost, "/local/api/chat", `{"model":"llama","messages":[]}`)
		w.charged("a", 2*used)
		w.owes(used)
	})
}

func TestAFormIsBilledByItsModel(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		w.capAt(100, "strict")
		must(w.cl.Prices.Put(t.Context(), client.Price{Model: "ear#second", Currency: "USD", PerRequest: rating.Unit / 1000}))
		must(w.cl.Prices.Put(t.Context(), client.Price{Model: "ear", Currency: "USD"}))
		w.answerWith(func(out http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(out, `{"text":"Hello","duration":8.2}`)
		})
		var body bytes.Buffer
		form := multipart.NewWriter(&body)
		must(must(form.CreateFormFile("file", "a.mp3")).Write(make([]byte, 100_000)))
		w.check(form.WriteField("model", "ear"))
		w.check(form.Close())
		const path = "/openai/v1/audio/transcriptions"
		w.send(http.StatusOK, http.MethodPost, path, body.String(), "Content-Type", form.FormDataContentType())
		w.owes(9)
		w.send(http.StatusPaymentRequired, http.MethodPost, path, body.String()[:500], "Content-Type", form.FormDataContentType())
	})
}

func TestAResponseInTheBackgroundIsBilledWithoutTheProgram(t *testing.T) {
	inBoth(t, setup{}, func(_ *testing.T, w *world) {
		var looks atomic.Int64
		w.answerWith(func(out http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/base/v1/responses/r1" && r.Header.Get("Authorization") == "Bearer provider-key" && looks.Add(1) > 1 {
				_, _ = io.WriteString(out, `{"id":"r1","status":"completed","usage":{"input_tokens":3000,"output_tokens":600}}`)
				return
			}
			_, _ = io.WriteString(out, `{"id":"r1","status":"queued","usage":null}`)
		})
		w.do(http.MethodPost, "/openai/v1/responses", "a", `{"model":"m","input":"Hello","background":true}`)
		w.charged("a", 3600)
		w.do(http.MethodGet, "/openai/v1/responses/r1", "a", "")
		w.charged("a", 3600)
	})
}

// leaveAfter reads the first event of a stream and leaves. The model states its usage when the connection of the program is closed.
func (w *world) leaveAfter(first string) {
	left, leave := context.WithCancel(w.t.Context())
	w.answerWith(func(out http.ResponseWriter, r *http.Request) {
		out.Header().Set("Content-Type", "text/event-stream")
		send := func(text string) { _, _ = io.WriteString(out, text); out.(http.Flusher).Flush() }
		send(first)
		<-left.Done()
		for range 50 { // until the sidecar fails to write
			send(": " + strings.Repeat(" ", 8000) + "\n\n")
		}
		send(`data: {"choices":[],"usage":{"prompt_tokens":100,"completion_tokens":900}}` + "\n\ndata: [DONE]\n\n")
	})
	resp := must(w.http.Do(w.request(http.MethodPost, completions, "a", `{"model":"m","max_tokens":1000,"stream":true}`)))
	must(bufio.NewReader(resp.Body).ReadString('\n'))
	w.check(resp.Body.Close())
	leave()
}

func TestLeavingAtTheEndOfAnAnswerDoesNotHideItsUsage(t *testing.T) {
	inBoth(t, setup{}, func(_ *testing.T, w *world) {
		w.leaveAfter(`data: {"choices":[{"delta":{"content":"a"},"finish_reason":"stop"}]}` + "\n\n")
		w.charged("a", 1000)
	})
}

func TestAStrictLimitCountsTheWholeAnswerOfAProgramThatLeft(t *testing.T) {
	inBoth(t, setup{}, func(_ *testing.T, w *world) {
		w.capAt(100, "strict")
		w.leaveAfter(event)
		w.owes(1000)
	})
}

func TestAWebSocketForResponsesGets426(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{inNode: true})
	w.send(http.StatusUpgradeRequired, http.MethodGet, "/openai/v1/responses", "", "Connection", "Upgrade", "Upgrade", "websocket")
}

func TestSessionAndTagAreBilled(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		got := w.send(http.StatusOK, http.MethodPost, "/session/s1"+completions, chat, "X-Clawd-Tag", "t1")
		if strings.Contains(got, "Clawd") {
			t.Errorf("the provider got %s", got)
		}
		for by, want := range map[string]string{"session": `"session":"s1"`, "tag": `"tag":"t1"`} {
			if !eventually(func() bool {
				resp := must(w.http.Get(w.cl.BaseURL() + "/v1/agents/a/usage?group_by=" + by))
				defer resp.Body.Close()
				return bytes.Contains(must(io.ReadAll(resp.Body)), []byte(want))
			}) {
				t.Errorf("the statement lacks %s", want)
			}
		}
	})
}

// openTunnel returns a connection to a service that has switched its protocol.
func (w *world) openTunnel(key string) io.Reader {
	w.answerWith(func(out http.ResponseWriter, _ *http.Request) {
		c, _, err := http.NewResponseController(out).Hijack()
		if err == nil {
			defer c.Close()
			_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
			_, _ = io.Copy(c, c)
		}
	})
	c := must(net.Dial("tcp", strings.TrimPrefix(w.url, "http://")))
	w.t.Cleanup(func() { c.Close() })
	must(io.WriteString(c, "GET /agent/a/search/ HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: echo\r\n"+
		"X-Clawd-Key: "+key+"\r\n\r\n"))
	r := bufio.NewReader(c)
	if status := must(http.ReadResponse(r, nil)).StatusCode; status != http.StatusSwitchingProtocols {
		w.t.Fatalf("got %d", status)
	}
	return r
}

func TestAStopEndsStreamsAndTunnels(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		tunnel, stream := w.openTunnel(""), w.openStream("", nil)
		must(w.cl.Agents.Stop(t.Context(), "a", "it loops"))
		if _, err := io.ReadAll(stream); err == nil {
			t.Error("the stream looks complete")
		}
		must(io.ReadAll(tunnel))
		w.charged("a", 1+chatPrompt+2)
	})
}

func TestARevocationEndsTunnelsAndSlowCalls(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{inNode: true, keys: true})
	key := must(w.cl.Keys.Create(t.Context(), client.NewAPIKey{Role: "consumer", Tenant: "default"}))
	tunnel := w.openTunnel(key.Key)
	w.answerWith(func(_ http.ResponseWriter, r *http.Request) {
		if err := w.cl.Keys.Revoke(t.Context(), key.ID); err != nil {
			t.Error(err)
		}
		<-r.Context().Done()
	})
	w.call(http.StatusUnauthorized, "a", chat, "X-Clawd-Key", key.Key)
	must(io.ReadAll(tunnel))
	w.charged("a", 1+chatPrompt)
}

func TestARevocationEndsACallThatWaitsForOpenHolds(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{inNode: true, keys: true})
	w.capAt(3, "strict")
	const body = `{"model":"m","max_tokens":2000,"messages":[]}`
	key, finish := must(w.cl.Keys.Create(t.Context(), client.NewAPIKey{Role: "consumer", Tenant: "default"})), make(chan struct{})
	defer close(finish)
	w.answerWith(func(out http.ResponseWriter, _ *http.Request) { sendEvent(out); <-finish })
	defer must(w.http.Do(w.request(http.MethodPost, completions, "a", body, "X-Clawd-Key", w.cl.Options().APIKey))).Body.Close()
	// The sidecar asks for the body after it has accepted the key.
	trace := &httptrace.ClientTrace{Got100Continue: func() {
		if err := w.cl.Keys.Revoke(t.Context(), key.ID); err != nil {
			t.Error(err)
		}
	}}
	r := w.request(http.MethodPost, completions, "a", body, "X-Clawd-Key", key.Key, "Expect", "100-continue")
	resp := must(w.http.Do(r.WithContext(httptrace.WithClientTrace(t.Context(), trace))))
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusUnauthorized || w.calls.Load() != 1 {
		t.Errorf("got %d, after %d calls of the model", resp.StatusCode, w.calls.Load())
	}
}
