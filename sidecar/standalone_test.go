package sidecar_test

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/standalone"
	"github.com/openclaw/clawd/internal/net/holdstream"
	"github.com/openclaw/clawd/internal/net/pki"
	"github.com/openclaw/clawd/ratelimit"
)

func (w *world) proxyToNode() *httputil.ReverseProxy {
	proxy := httputil.NewSingleHostReverseProxy(must(url.Parse(w.cl.BaseURL())))
	proxy.Transport = w.http.Transport
	return proxy
}

// withoutStream answers as a proxy without WebSockets.
func withoutStream(h http.HandlerFunc) http.Handler {
	routes := http.NewServeMux()
	routes.Handle(holdstream.Path, http.NotFoundHandler())
	routes.Handle("/", h)
	return routes
}

// behind returns a world whose sidecar reaches the node only with requests that pass lets through.
func behind(t *testing.T, mode standalone.Mode, pass func(w http.ResponseWriter, body []byte) bool) *world {
	return newWorld(t, setup{standalone: func(w *world, o *standalone.Options) {
		node := w.proxyToNode()
		link := httptest.NewServer(withoutStream(func(w http.ResponseWriter, r *http.Request) {
			if body, _ := io.ReadAll(r.Body); pass(w, body) {
				r.Body = io.NopCloser(bytes.NewReader(body))
				node.ServeHTTP(w, r)
			}
		}))
		t.Cleanup(link.Close)
		o.Client, o.OnUnavailable = w.client(link.URL, ""), mode
	}})
}

// withOutage returns a world in which agent a has made one call, and then the node became unreachable.
func withOutage(t *testing.T, mode standalone.Mode, changes ...func(*client.Policy)) (w *world, end func()) {
	t.Parallel()
	var down atomic.Bool
	w = behind(t, mode, func(http.ResponseWriter, []byte) bool {
		if down.Load() {
			panic(http.ErrAbortHandler)
		}
		return true
	})
	var p client.Policy // decisions are about its limit of requests, which has the least left
	w.check(json.Unmarshal([]byte(`{"name":"a","capacity":10000,"refill_rate":1,"interval_seconds":86400,
		"limits":[{"name":"calls","unit":"requests","capacity":5,"refill_rate":1,"interval_seconds":86400}]}`), &p))
	for _, change := range changes {
		change(&p)
	}
	must(w.cl.Policies.Put(t.Context(), p))
	w.call(http.StatusOK, "a", chatWith(`"max_tokens":100`))
	w.counted(`clawd_sidecar_tokens_total{upstream="openai"} 120`, "clawd_sidecar_settlements_waiting 0")
	down.Store(true)
	return w, func() { down.Store(false) }
}

func TestWithoutClawdTheSidecarGrantsHalf(t *testing.T) {
	w, end := withOutage(t, standalone.Local)
	w.call(http.StatusOK, "a", chatWith(`"max_tokens":4000`))
	w.call(http.StatusTooManyRequests, "a", chatWith(`"max_tokens":5000`))
	w.call(http.StatusServiceUnavailable, "unknown", chat)
	w.do(http.MethodGet, "/search/q", "a", "")
	w.counted("clawd_sidecar_offline_decisions_total 4", "clawd_sidecar_settlements_waiting 2")
	end()
	w.charged("a", 2*used+1) // reported afterwards
}

func TestWithoutClawdAnUnknownAgentGetsTheStatedCalls(t *testing.T) {
	t.Parallel()
	var down atomic.Bool
	down.Store(true)
	w := newWorld(t, setup{standalone: func(w *world, o *standalone.Options) {
		node := w.proxyToNode()
		link := httptest.NewServer(withoutStream(func(w http.ResponseWriter, r *http.Request) {
			if down.Load() {
				panic(http.ErrAbortHandler)
			}
			node.ServeHTTP(w, r)
		}))
		t.Cleanup(link.Close)
		o.Client = w.client(link.URL, "")
		o.UnknownCallsPerMinute = 1
	}})
	w.call(http.StatusOK, "a", chat)
	w.call(http.StatusTooManyRequests, "a", chat)
	down.Store(false)
	w.charged("a", used)
}

func TestWithoutClawdTheSidecarCanDeny(t *testing.T) {
	w, _ := withOutage(t, standalone.Deny)
	w.call(http.StatusTooManyRequests, "a", chat)
}

func TestWithoutClawdAStrictLimitGrantsNothing(t *testing.T) {
	w, _ := withOutage(t, standalone.Allow, func(p *client.Policy) { p.Mode = "strict" })
	w.call(http.StatusServiceUnavailable, "a", chat)
}

func TestShutdownWithoutClawdReportsTheLoss(t *testing.T) {
	w, _ := withOutage(t, standalone.Allow)
	w.call(http.StatusOK, "unknown", chat)
	w.counted("clawd_sidecar_settlements_waiting 1")
	if err := w.stopSidecar(50 * time.Millisecond); err == nil || !strings.Contains(err.Error(), "usage of 1 calls is lost") {
		t.Errorf("got %v", err)
	}
}

func TestAQuotaOrARevokedKeyIsNotAnOutage(t *testing.T) {
	t.Parallel()
	var key client.APIKey
	w := newWorld(t, setup{keys: true, standalone: func(w *world, o *standalone.Options) {
		key = w.tenantKey("consumer", client.Quota{Holds: 1})
		o.Client, o.OnUnavailable = w.client(w.cl.BaseURL(), key.Key), standalone.Allow
	}})
	w.openStream("", nil)
	w.answerWith(classified)
	w.call(http.StatusTooManyRequests, "a", chat)
	w.check(w.cl.Keys.Revoke(t.Context(), key.ID))
	if text := w.call(http.StatusServiceUnavailable, "a", chat); !strings.Contains(text, "CLAWD_API_KEY") {
		t.Errorf("got %s", text)
	}
}

func TestARefusedSettlementIsCountedAsLostAndEndsItsHold(t *testing.T) {
	t.Parallel()
	var bills atomic.Int64
	w := behind(t, standalone.Deny, func(w http.ResponseWriter, body []byte) bool {
		if bytes.Contains(body, []byte(`"usage":`)) {
			bills.Add(1)
		}
		if bytes.Contains(body, []byte("service_tier")) {
			w.WriteHeader(http.StatusBadRequest)
			return false
		}
		return true
	})
	w.answerWith(classified)
	w.call(http.StatusOK, "a", chat)
	w.charged("a", 500)
	w.counted("clawd_sidecar_settlements_waiting 0", "clawd_sidecar_settlements_lost_total 1")
	if bills.Load() != 1 {
		t.Errorf("the sidecar has sent the usage %d times, want once", bills.Load())
	}
}

func TestClientCertificatesAndRenewal(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{tls: true, standalone: func(w *world, o *standalone.Options) {
		files := pki.AuthorityFiles(t.TempDir())
		w.check(files.Create(&w.ca.Pair))
		o.TLS.ClientCA = files.Cert
	}})
	if _, err := w.http.Head(w.url); err == nil {
		t.Error("a program without a certificate is served")
	}
	w.check(pki.Files{Cert: w.options.TLS.Cert, Key: w.options.TLS.Key}.Replace(w.serverCertificate("second")))
	w.alone.Reload()
	pair := must(w.ca.Issue(pki.Request{Name: "program", Purpose: pki.ForClient, Life: time.Hour}, time.Now()))
	transport := w.http.Transport.(*http.Transport).Clone()
	defer transport.CloseIdleConnections()
	transport.TLSClientConfig.Certificates = []tls.Certificate{{Certificate: [][]byte{pair.Cert.Raw}, PrivateKey: pair.Key}}
	w.http = &http.Client{Transport: transport}
	if resp, _ := w.do(http.MethodPost, completions, "a", chat); resp.TLS.PeerCertificates[0].Subject.CommonName != "second" {
		t.Error("the old certificate is in use")
	}
	w.charged("a", used)
}

func TestInvalidOptions(t *testing.T) {
	type options = standalone.Options
	for want, change := range map[string]func(*options){
		"no upstream":              func(o *options) { o.Models = nil },
		"needs an http":            func(o *options) { o.Models[0] = "a=ftp://a" },
		"without user":             func(o *options) { o.Models[0] = "a=http://u:password@a" },
		"use NAME=URL":             func(o *options) { o.Models[0] = "http://u:password@a?b=c" },
		"another name":             func(o *options) { o.Models[0] = "agent=http://a" },
		"two upstreams":            func(o *options) { o.Services = o.Models },
		"the agent":                func(o *options) { o.Agent = ".." },
		"default output":           func(o *options) { o.DefaultOutput = -1 },
		"use local, deny or allow": func(o *options) { o.OnUnavailable = "maybe" },
		"beyond loopback":          func(o *options) { o.Addr = ":0" },
		"certificate and its key":  func(o *options) { o.TLS.ClientCA = "ca.crt" },
	} {
		o := options{Client: new(client.Client), Addr: anyPort}
		o.Models = []string{"a=http://a"}
		change(&o)
		if err := o.Validate(); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "password") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// An agent that makes one call after the other is not denied because its earlier call still holds the estimate.
func TestADenialWaitsForEarlierSettlements(t *testing.T) {
	t.Parallel()
	denied := make(chan struct{})
	w := newWorld(t, setup{standalone: func(w *world, o *standalone.Options) {
		node := w.proxyToNode()
		signalDenial := sync.OnceFunc(func() { close(denied) })
		node.ModifyResponse = func(r *http.Response) error {
			if r.StatusCode == http.StatusTooManyRequests {
				signalDenial()
			}
			return nil
		}
		link := httptest.NewServer(withoutStream(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/settle") {
				<-denied // the second hold overtakes the first settlement
			}
			node.ServeHTTP(w, r)
		}))
		t.Cleanup(link.Close)
		t.Cleanup(signalDenial)
		o.Client = w.client(link.URL, "")
	}})
	var p client.Policy
	w.check(json.Unmarshal([]byte(`{"name":"a","capacity":1000,"refill_rate":1,"interval_seconds":86400}`), &p))
	must(w.cl.Policies.Put(t.Context(), p))
	w.call(http.StatusOK, "a", chatWithPrompt(600))
	w.call(http.StatusOK, "a", chatWithPrompt(600))
	w.call(http.StatusPaymentRequired, "a", chatWithPrompt(900))
}

func TestWithoutClawdALimitOfMoneyGrantsNoCallOfAModel(t *testing.T) {
	w, _ := withOutage(t, standalone.Local, func(p *client.Policy) {
		p.Limits = append(p.Limits, ratelimit.LimitSpec{Name: "spend", Unit: ratelimit.Money, Capacity: ratelimit.WholeQuantity(5)})
		p.Limits[1].Window = &ratelimit.Window{Unit: ratelimit.Daily}
	})
	if text := w.call(http.StatusServiceUnavailable, "a", chat); !strings.Contains(text, "limit of money") {
		t.Errorf("got %s", text)
	}
	if resp, text := w.do(http.MethodGet, "/search/q", "a", ""); resp.StatusCode != http.StatusOK {
		t.Errorf("a service costs no money, and got %s", text)
	}
}

func TestARequestRepeatsAHoldOfTheStream(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{inNode: true})
	const agent = "team/a b"
	same := client.HoldRequest{Tokens: new(int64(7)), Sidecar: true, Lease: true}
	body := string(must(json.Marshal(same)))
	c := must(w.dial(""))
	first := w.ask(c, holdstream.OpenOnce+"k", agent, body)
	d := must(w.cl.Holds.Create(client.WithIdempotencyKey(t.Context(), "k"), agent, same))
	if again := w.ask(c, holdstream.OpenOnce+"k", agent, body); strings.TrimSpace(again) != first || !strings.Contains(first, d.ID) {
		t.Errorf("got %s, then the hold %s, then %s", first, d.ID, again)
	}
	if got := w.ask(c, holdstream.OpenOnce+"k", agent, `{"tokens":8}`); !strings.HasPrefix(got, "422") {
		t.Errorf("another call with the key got %s", got)
	}
	must(w.cl.Holds.Cancel(t.Context(), d.ID))
	w.charged(agent, 0)
}

func TestAHoldWhoseAnswerIsLostIsCancelled(t *testing.T) {
	t.Parallel()
	var lost atomic.Bool
	w := newWorld(t, setup{standalone: func(w *world, o *standalone.Options) {
		node := w.proxyToNode()
		link := httptest.NewServer(withoutStream(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Connection", "close") // On a used connection, net/http would repeat the request by itself.
			if strings.HasSuffix(r.URL.Path, "/reservations") && lost.CompareAndSwap(false, true) {
				node.ServeHTTP(httptest.NewRecorder(), r)
				panic(http.ErrAbortHandler)
			}
			node.ServeHTTP(w, r)
		}))
		t.Cleanup(link.Close)
		o.Client, o.OnUnavailable = w.client(link.URL, ""), standalone.Deny
	}})
	w.call(http.StatusTooManyRequests, "a", chat)
	w.charged("a", 0)
}

func TestARefusedHoldGivesTheErrorOfTheNode(t *testing.T) {
	t.Parallel()
	w := behind(t, standalone.Allow, func(w http.ResponseWriter, body []byte) bool {
		if !bytes.Contains(body, []byte(`"call":`)) {
			return true
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusBadRequest)
		_, _ = io.WriteString(w, `{"status":400,"field":"call","detail":"call is not a known field"}`)
		return false
	})
	if text := w.call(http.StatusBadRequest, "a", chat); !strings.Contains(text, "call is not a known field") {
		t.Errorf("got %s", text)
	}
}

func TestTheKeyOfAnAgentCannotEndTheHoldOfASidecar(t *testing.T) {
	inBoth(t, setup{keys: true}, func(t *testing.T, w *world) {
		admin := w.cl.Options().APIKey
		finish := make(chan struct{})
		defer close(finish)
		w.answerWith(func(w http.ResponseWriter, _ *http.Request) { sendEvent(w); <-finish })
		resp := must(w.http.Do(w.request(http.MethodPost, completions, "a", chatWith(`"stream":true`), "X-Clawd-Key", admin)))
		defer resp.Body.Close()
		id := must(w.cl.Holds.List(t.Context(), "a", client.ListOptions{})).Holds[0].ID
		var request client.NewAPIKey
		w.check(json.Unmarshal([]byte(`{"role":"agent","agents":["a"]}`), &request))
		agent := w.client(w.cl.BaseURL(), must(w.cl.Keys.Create(t.Context(), request)).Key)
		_, cancelErr := agent.Holds.Cancel(t.Context(), id)
		_, err := agent.Holds.Settle(t.Context(), id, 0)
		if !errors.Is(err, client.ErrForbidden) || !errors.Is(cancelErr, client.ErrForbidden) {
			t.Errorf("got %v and %v", err, cancelErr)
		}
		own := must(agent.Holds.Create(t.Context(), "a", client.HoldRequest{Tokens: new(int64(1))}))
		must(agent.Holds.Settle(t.Context(), own.ID, 0))
	})
}

// The nodes cancel a hold if an earlier attempt has opened another one.
func TestTheUsageOfACancelledHoldStillCounts(t *testing.T) {
	inBoth(t, setup{}, func(_ *testing.T, w *world) {
		w.answerWith(func(answer http.ResponseWriter, r *http.Request) {
			must(w.cl.Holds.Cancel(r.Context(), must(w.cl.Holds.List(r.Context(), "a", client.ListOptions{})).Holds[0].ID))
			_, _ = io.WriteString(answer, `{"usage":{"prompt_tokens":100,"completion_tokens":20}}`)
		})
		w.call(http.StatusOK, "a", chat)
		w.charged("a", used)
	})
}

func TestTheUsageOfAHoldThatAnotherProgramHasSettledStillCounts(t *testing.T) {
	inBoth(t, setup{}, func(_ *testing.T, w *world) {
		w.answerWith(func(answer http.ResponseWriter, r *http.Request) {
			must(w.cl.Holds.Settle(r.Context(), must(w.cl.Holds.List(r.Context(), "a", client.ListOptions{})).Holds[0].ID, 0))
			_, _ = io.WriteString(answer, `{"usage":{"prompt_tokens":100,"completion_tokens":20}}`)
		})
		w.call(http.StatusOK, "a", chat)
		w.charged("a", used)
		if w.alone != nil {
			w.counted("clawd_sidecar_settlements_waiting 0")
		}
		w.counted("clawd_sidecar_settlements_lost_total 0")
	})
}
