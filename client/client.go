package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// Options configure a Client. The zero value suits most programs.
type Options struct {
	// APIKey is sent as a bearer token; empty sends none.
	APIKey string
	// HTTPClient sends the requests. Default: a client that keeps up to 64 idle connections to
	// the node. Redirects are errors, so that the API key goes to no other address, unless
	// HTTPClient has a CheckRedirect function.
	HTTPClient *http.Client
	// Timeout limits one attempt of a call, except for streams. Default: 10 s. An earlier
	// deadline of the context takes precedence.
	Timeout time.Duration
	// MaxRetries is the maximum number of repetitions of a repeatable call. Default: 3;
	// negative = none, and no settlement is repeated in the background.
	MaxRetries int
	// Backoff returns the maximum pause before the nth repetition (n starts at 0). The actual
	// pause is a random value from its upper half, so that many clients do not retry
	// simultaneously. Default: 100 ms, doubling up to 2 s.
	Backoff func(n int) time.Duration
	// UserAgent identifies the program in the node's logs. Default: "clawd-go".
	UserAgent string
	// Traceparent returns the trace of a call from its context, in the format of W3C Trace
	// Context ("00-…-…-01"), or "". An HTTPClient with tracing sets the header itself. Default:
	// none.
	Traceparent func(context.Context) string
	// KVSession decides whether calls to the store see the effects of earlier calls that reached
	// other nodes. Default: SessionFallback.
	KVSession SessionMode
}

// Defaults of Options.
const (
	DefaultTimeout    = 10 * time.Second
	DefaultMaxRetries = 3
)

func (o Options) withDefaults() Options {
	if o.HTTPClient == nil {
		o.HTTPClient = newHTTPClient()
	}
	if o.HTTPClient.CheckRedirect == nil {
		own := *o.HTTPClient
		own.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		o.HTTPClient = &own
	}
	if o.Timeout <= 0 {
		o.Timeout = DefaultTimeout
	}
	switch {
	case o.MaxRetries == 0:
		o.MaxRetries = DefaultMaxRetries
	case o.MaxRetries < 0:
		o.MaxRetries = 0
	}
	if o.Backoff == nil {
		o.Backoff = defaultBackoff
	}
	if o.UserAgent == "" {
		o.UserAgent = "clawd-go"
	}
	return o
}

// Client calls clawd nodes, or a load balancer in front of them. Its fields group the
// calls like the REST API.
type Client struct {
	Agents   *Agents
	Budgets  *Budgets
	Policies *Policies
	Teams    *Teams
	Pools    *Pools
	Prices   *Prices
	Usage    *Usage
	Holds    *Holds
	KV       *KV
	Cluster  *Cluster
	Health   *Health
	Keys     *Keys
	Tenants  *Tenants
	Audit    *Audit

	Enforcement *Enforcement

	t *transport
}

// New returns a client for the node at baseURL, such as "http://127.0.0.1:8080"; the default
// scheme is http. baseURL can also be a list with commas, in the order of preference. New does not
// connect yet.
func New(baseURL string, o Options) (*Client, error) {
	urls, err := parseAddresses(baseURL)
	if err != nil {
		return nil, err
	}
	t := &transport{opts: o.withDefaults()}
	t.ownsHTTPClient = o.HTTPClient == nil && t.opts.HTTPClient.Transport != nil
	t.addresses = addresses{urls: urls, failed: make(map[string]failure), checked: make(map[string]time.Time)}
	t.background.ctx, t.background.stop = context.WithCancel(context.Background())
	return &Client{
		Agents:      &Agents{t},
		Budgets:     &Budgets{t},
		Enforcement: &Enforcement{t},
		Policies:    &Policies{t},
		Teams:       &Teams{t},
		Pools:       &Pools{t},
		Prices:      &Prices{t},
		Usage:       &Usage{t},
		Holds:       &Holds{t},
		KV:          &KV{t: t},
		Cluster:     &Cluster{t},
		Health:      &Health{t},
		Keys:        &Keys{t},
		Tenants:     &Tenants{t},
		Audit:       &Audit{t},
		t:           t,
	}, nil
}

func parseBase(raw string) (string, error) {
	full := raw
	if at := strings.LastIndex(raw, "@"); at >= 0 { // errors do not repeat a password
		raw = "…" + raw[at:]
	}
	if !strings.Contains(full, "://") {
		full = "http://" + full
	}
	u, err := url.Parse(full)
	if err != nil || u.Host == "" || u.Hostname() == "" {
		return "", fmt.Errorf("%q is not a valid node address: want an address such as http://127.0.0.1:8080", raw)
	}
	if u.Scheme != "http" && u.Scheme != "https" {
		return "", fmt.Errorf("%q is not a valid node address: the scheme must be http or https", raw)
	}
	if u.RawQuery != "" || u.Fragment != "" {
		return "", fmt.Errorf("%q is not a valid node address: remove the query or fragment", raw)
	}
	return strings.TrimRight(u.String(), "/"), nil
}

// Options returns the options of the client, with their defaults.
func (c *Client) Options() Options { return c.t.opts }

func newHTTPClient() *http.Client {
	tr, isPlain := http.DefaultTransport.(*http.Transport)
	if !isPlain { // A tracer or a mock has replaced it, and must see each call.
		return &http.Client{}
	}
	tr = tr.Clone()
	tr.MaxIdleConns = 64
	tr.MaxIdleConnsPerHost = 64
	tr.HTTP2 = &http.HTTP2Config{SendPingTimeout: 15 * time.Second} // all calls share a connection, which may die silently
	return &http.Client{Transport: tr}
}
