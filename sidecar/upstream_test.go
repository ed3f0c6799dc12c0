package sidecar_test

import (
	"compress/gzip"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/node"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/sidecar"
)

func TestFailuresCostNothing(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		w.status.Store(http.StatusServiceUnavailable)
		if resp, _ := w.do(http.MethodPost, completions, "a", chat); resp.StatusCode != http.StatusServiceUnavailable {
			t.Errorf("got %d", resp.StatusCode)
		}
		w.provider.Close()
		resp, text := w.do(http.MethodPost, completions, "a", chat)
		if resp.StatusCode != http.StatusBadGateway || !strings.Contains(text, "did not answer") {
			t.Errorf("got %d %s", resp.StatusCode, text)
		}
		w.charged("a", 0)
		w.counted(`clawd_sidecar_upstream_calls_total{result="error",upstream="openai"} 1`,
			`clawd_sidecar_upstream_calls_total{result="unanswered",upstream="openai"} 1`)
	})
}

func TestAnAbandonedStreamCostsWhatWasGenerated(t *testing.T) {
	inBoth(t, setup{}, func(_ *testing.T, w *world) {
		stream := w.openStream("", nil)
		w.counted(`clawd_sidecar_open_calls{upstream="openai"} 1`)
		w.check(stream.Close())
		w.charged("a", chatPrompt+2)
		w.counted(`clawd_sidecar_open_calls{upstream="openai"} 0`)
	})
}

func TestABrokenStreamBreaksForTheProgram(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		stream := w.openStream("", nil)
		w.CloseClientConnections()
		if _, err := io.ReadAll(stream); err == nil {
			t.Error("the stream looks complete")
		}
		w.charged("a", chatPrompt+2)
	})
}

func TestAProgramThatGivesUpOnAStreamPaysThePrompt(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		ctx, giveUp := context.WithCancel(t.Context())
		w.answerWith(func(_ http.ResponseWriter, r *http.Request) { giveUp(); <-r.Context().Done() })
		if _, err := w.http.Do(w.request(http.MethodPost, completions, "a", chatWith(`"stream":true`)).WithContext(ctx)); err == nil {
			t.Fatal("got an answer")
		}
		w.charged("a", chatPrompt)
	})
}

// A provider finishes and charges an answer that is not streamed.
func TestAProgramThatGivesUpOnAWholeAnswerPaysAllOfIt(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		ctx, giveUp := context.WithCancel(t.Context())
		w.answerWith(func(w http.ResponseWriter, r *http.Request) {
			giveUp()
			select {
			case <-r.Context().Done():
			case <-time.After(300 * time.Millisecond): // the model thinks
			}
			_, _ = io.WriteString(w, `{"usage":{"prompt_tokens":10,"completion_tokens":300}}`)
		})
		if _, err := w.http.Do(w.request(http.MethodPost, completions, "a", chat).WithContext(ctx)); err == nil {
			t.Fatal("got an answer")
		}
		w.charged("a", 310)
	})
}

func TestASlowModelOutlastsTheTimeLimitsOfTheListener(t *testing.T) {
	t.Parallel()
	const limit = 500 * time.Millisecond
	for name, tls := range map[string]bool{"HTTP/1.1": false, "HTTP/2.0": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, setup{inNode: true, tls: tls, patience: node.Patience{Answer: limit, Body: limit}})
			w.answerWith(func(w http.ResponseWriter, _ *http.Request) {
				for range 2 {
					<-time.After(limit * 6 / 5) // the model thinks
					sendEvent(w)
				}
			})
			if !eventually(func() bool { // a busy machine may really exceed the limit
				resp, err := w.http.Do(w.request(http.MethodPost, completions, "a", chat))
				if err != nil {
					return false
				}
				defer resp.Body.Close()
				text, err := io.ReadAll(resp.Body)
				return err == nil && string(text) == event+event && resp.Proto == name
			}) {
				t.Error("no stream was complete")
			}
		})
	}
}

func TestAProgramThatDoesNotReadIsCutOff(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{patience: node.Patience{Answer: 200 * time.Millisecond}})
	w.answerWith(func(w http.ResponseWriter, _ *http.Request) {
		filler := make([]byte, 1<<16)
		for range 1 << 10 { // more than the buffers of the connections hold
			_, _ = w.Write(filler)
		}
	})
	if resp, err := w.http.Do(w.request(http.MethodPost, completions, "a", chat)); err == nil {
		defer resp.Body.Close()
	}
	w.charged("a", chatPrompt+512) // an answer without usage costs the estimate
}

func TestACompressedAnswerIsMetered(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{inNode: true})
	w.answerWith(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		z := gzip.NewWriter(w)
		defer z.Close()
		_, _ = io.WriteString(z, `{"usage":{"prompt_tokens":7}}`)
	})
	w.call(http.StatusOK, "a", chat, "Accept-Encoding", "br, gzip")
	w.charged("a", 7)
}

func TestOnlyConfiguredUpstreamsAreCalled(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		other := newProvider(t)
		host := other.Listener.Addr().String()
		w.call(http.StatusOK, "a", chat, "Host", host)
		w.do(http.MethodGet, "/search//"+host, "a", "")
		w.raw("GET " + other.URL + "/search/ HTTP/1.1\r\nHost: " + host + "\r\n\r\n")
		if status := w.raw("CONNECT " + host + " HTTP/1.1\r\nHost: " + host + "\r\n\r\n"); status != http.StatusNotFound {
			t.Errorf("CONNECT: got %d", status)
		}
		w.answerWith(http.RedirectHandler(other.URL, http.StatusTemporaryRedirect).ServeHTTP)
		w.call(http.StatusTemporaryRedirect, "a", chat)
		if n := other.calls.Load(); n != 0 {
			t.Errorf("%d calls reached another server", n)
		}
	})
}

// Clients return at the last event, without waiting for the end of the response.
func TestAStreamIsSettledBeforeItsLastEvent(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		const usage = `"usage":{"input_tokens":100,"output_tokens":20}`
		for agent, events := range map[string]string{
			"chat":      `data: {"choices":[{}],` + usage + "}\n\ndata: [DONE]\n\n",
			"messages":  `data: {"type":"message_delta",` + usage + "}\n\n" + `data: {"type":"message_stop"}` + "\n\n",
			"responses": `data: {"type":"response.completed","response":{` + usage + "}}\n\n",
		} {
			w.answerWith(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Content-Type", "text/event-stream")
				_, _ = io.WriteString(w, events)
				w.(http.Flusher).Flush()
				<-r.Context().Done()
			})
			resp := must(w.http.Do(w.request(http.MethodPost, completions, agent, chatWith(`"stream":true`))))
			must(io.ReadFull(resp.Body, make([]byte, len(events))))
			w.charged(agent, used)
			w.check(resp.Body.Close())
		}
	})
}

// Only OpenRouter states what a call costs, and a price of the operator takes precedence.
func TestOpenRouterIsBilledAtItsOwnCost(t *testing.T) {
	inBoth(t, setup{settings: func(w *world, s *sidecar.Settings) {
		s.Models = append(s.Models, "openrouter="+w.URL+"/base")
	}}, func(t *testing.T, w *world) {
		w.answerWith(func(out http.ResponseWriter, _ *http.Request) {
			out.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(out, `{"usage":{"prompt_tokens":10,"completion_tokens":5,"cost":0.25}}`)
		})
		costs := func(agent, upstream string, want client.Money) {
			w.do(http.MethodPost, "/"+upstream+"/v1/chat/completions", agent, `{"model":"acme/new","messages":[]}`)
			var s client.Statement
			if !eventually(func() bool {
				s = must(w.cl.Usage.Statement(t.Context(), agent, client.StatementOptions{From: time.Now().AddDate(0, 0, -2)}))
				return len(s.Items) == 1 && s.Items[0].Requests == 1 && s.Items[0].InputTokens == 10 && s.Total == want
			}) {
				t.Errorf("%+v, want %v", s, want)
			}
		}
		costs("reported", "openrouter", rating.Unit/4)
		costs("other", "openai", 0)
		must(w.cl.Prices.Put(t.Context(), client.Price{Model: "acme/*", Currency: "USD", PerRequest: rating.Unit}))
		costs("own", "openrouter", rating.Unit)
	})
}
