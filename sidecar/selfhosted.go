package sidecar

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/llm/modelname"
	"github.com/openclaw/clawd/rating"
)

// An upstream is self-hosted if it says that it is Ollama, llama.cpp or vLLM. Its models are then free
// unless they have a price of their own, and a call ends when its program leaves. An address proves
// nothing: a proxy to a paid provider can have any.

// The programs that the sidecar recognises.
const (
	ollama   = "ollama"
	llamaCPP = "llama.cpp"
	vLLM     = "vllm"
)

// identity is what an upstream has said about itself.
type identity struct {
	program string   // "" = none of the above
	remote  []string // the models that Ollama passes on to its cloud
	asked   time.Time
}

// recognition has the identity of an upstream. It is nil for the host of a known provider.
type recognition struct {
	asking      sync.Mutex
	known       atomic.Pointer[identity]
	hasAnswered atomic.Bool // a call of a model
}

const (
	identityLife    = time.Minute
	identityTimeout = 2 * time.Second
)

func newRecognition(host string) *recognition {
	if modelname.ProviderOfHost(strings.ToLower(host)) != "" {
		return nil
	}
	r := new(recognition)
	r.known.Store(new(identity))
	return r
}

func (r *recognition) program() string {
	if r == nil {
		return ""
	}
	return r.known.Load().program
}

// runs reports whether the upstream is self-hosted, and runs a model itself.
func (r *recognition) runs(model string) bool {
	if r.program() == "" {
		return false
	}
	inCloud := strings.HasSuffix(model, "-cloud") || strings.HasSuffix(model, ":cloud")
	return !inCloud && !slices.Contains(r.known.Load().remote, ollamaName(model))
}

func ollamaName(model string) string { return strings.TrimSuffix(strings.ToLower(model), ":latest") }

// The sidecar sends requests of its own only to an upstream that may be self-hosted: one with a
// usual name or port, one whose model has no price, or one whose answer looks like it.
var (
	usualNames = regexp.MustCompile(`(?i)llama|vllm`)
	usualPorts = []string{"11434", "8080", "8000"}
)

func (u *upstream) mayBeSelfHosted() bool {
	return u.self.program() != "" || u.looksSelfHosted
}

// recognise asks the upstream what it is, unless a recent answer is known.
func (c *call) recognise(ctx context.Context) {
	r := c.to.self
	if r == nil || r.program() == llamaCPP { // that program names itself in each answer
		return
	}
	r.asking.Lock()
	defer r.asking.Unlock()
	before := r.known.Load()
	if time.Since(before.asked) < identityLife {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), identityTimeout)
	defer cancel()
	id, err := c.askIdentity(ctx)
	if err != nil && ctx.Err() == nil {
		return // the server is down, and the next call asks again
	}
	if err != nil {
		id = *before
	}
	id.asked = time.Now()
	r.known.Store(&id)
}

func (c *call) askIdentity(ctx context.Context) (id identity, err error) {
	header, body, err := c.get(ctx, "/")
	switch {
	case err != nil:
	case header.Get("Server") == llamaCPP:
		id.program = llamaCPP
	case string(body) == "Ollama is running":
		id.program = ollama
		id.remote, err = c.remoteModels(ctx)
	default:
		var list struct {
			Data []struct {
				Owner string `json:"owned_by"`
			}
		}
		_, body, err = c.get(ctx, "/v1/models")
		_ = json.Unmarshal(body, &list) // any other answer is not that of vLLM
		for _, model := range list.Data {
			if id.program = model.Owner; id.program != vLLM {
				return identity{}, nil
			}
		}
	}
	return id, err
}

func (c *call) remoteModels(ctx context.Context) (names []string, err error) {
	var list struct {
		Models []struct {
			Name       string
			RemoteHost string `json:"remote_host"`
		}
	}
	_, body, err := c.get(ctx, "/api/tags")
	_ = json.Unmarshal(body, &list) // without a list, the names of the models tell
	for _, model := range list.Models {
		if model.RemoteHost != "" {
			names = append(names, ollamaName(model.Name))
		}
	}
	return names, err
}

// get reads a path at the root of the upstream, with the credential that the call has.
func (c *call) get(ctx context.Context, path string) (http.Header, []byte, error) {
	const longest = 1 << 20
	root := strings.TrimSuffix(strings.TrimRight(c.to.url.String(), "/"), "/v1")
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, root+path, nil)
	if err != nil {
		return nil, nil, err
	}
	r.Header[authorization] = c.header[authorization]
	if key, lends := c.to.credential.(*secret); lends && c.lentIn != "" {
		_ = key.authorise(r, authorization, nil) // the call itself reports a missing key
	}
	resp, err := c.server.oneCallTransport.RoundTrip(r)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, longest))
	return resp.Header, body, err
}

// recogniseByAnswer learns from the answer to a call of a model, before that call is billed.
func (c *call) recogniseByAnswer(r *http.Response) {
	self := c.to.self
	if self == nil {
		return
	}
	ctx := r.Request.Context()
	switch server := r.Header.Get("Server"); {
	case server == llamaCPP:
		self.known.Store(&identity{program: llamaCPP})
	case server != "" && self.program() == llamaCPP: // a proxy has passed this call on to another server
		self.known.Store(new(identity))
	case server == "uvicorn":
		c.recognise(ctx)
	case self.program() == "":
		r.Body = &fingerprinted{ReadCloser: r.Body, found: func() {
			c.recognise(ctx)
			c.describeServer()
		}}
	}
	self.hasAnswered.Store(true)
	c.describeServer()
}

// mayLoseConnection reports whether the upstream is llama.cpp, or may turn out to be. That server
// announces keep-alive, but closes the connection after a stream. The transport would hand even
// the first such connection to a call that is still dialling.
func (c *call) mayLoseConnection() bool {
	self := c.to.self
	isUnknown := self != nil && !self.hasAnswered.Load()
	return isUnknown && c.stream || self.program() == llamaCPP
}

// fingerprinted is a body whose beginning may have the fingerprint of Ollama.
type fingerprinted struct {
	io.ReadCloser
	found func()
}

func (f *fingerprinted) Read(p []byte) (int, error) {
	n, err := f.ReadCloser.Read(p)
	if f.found != nil && bytes.Contains(p[:n], []byte(`"fp_ollama"`)) {
		f.found()
	}
	f.found = nil
	return n, err
}

// describeServer tells the node whether the model is self-hosted.
func (c *call) describeServer() {
	runs := c.to.self.runs(c.description.Model)
	c.selfHosted.Store(runs)
	switch {
	case runs:
		c.description.Host = rating.SelfHosted
	case c.description.Host == rating.SelfHosted:
		c.description.Host = ""
	}
}

// serverAdministration matches the routes with which Ollama, llama.cpp and vLLM change their models
// or their state, or show the prompts of others.
var serverAdministration = regexp.MustCompile(`(?i)^(/v1)?/(api/(pull|push|create|copy|delete|blobs/.*|signout|user/keys.*)|` +
	`slots(/.*)?|lora-adapters|models/(un)?load|(un)?load_lora_adapter|sleep|wake_up|pause|resume|reset_\w+_cache|` +
	`(start|stop)_profile|collective_rpc|scale_elastic_ep|\w*weight\w*)$`)

var errAdministration = fmt.Errorf("%w: this route changes the model server for everyone: use a key of the role admin or operator, "+
	"or call the server directly", api.ErrForbidden)

// guardAdministration keeps those routes for cluster-wide roles, because all tenants share the server.
// It has no keys of its own, so withholding a credential protects nothing. The guard does not
// wait until the server is recognised.
func (c *call) guardAdministration(r *http.Request, e *endpoint) error {
	if e.cost == metered || c.to.self == nil || c.caller.Key == "" || c.caller.May(access.Operate) {
		return nil
	}
	path := cleanPath(c.route.path)
	if serverAdministration.MatchString(path) || path == "/props" && !isRead(r.Method) {
		return errAdministration
	}
	return nil
}
