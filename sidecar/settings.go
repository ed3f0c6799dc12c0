package sidecar

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/api"
)

// Defaults of Settings.
const (
	DefaultAgent  = "default"
	DefaultOutput = 512
)

// Settings are what an operator configures. At least one upstream is required.
type Settings struct {
	// Models are providers of language models, each as NAME=URL, or as the NAME of one of Providers. NAME is the first segment
	// of the path.
	Models []string
	// Services are other HTTP services, in the same form. A request costs one token, or what its header
	// X-Clawd-Tokens says.
	Services []string
	// Credentials are the upstreams' own credentials, each as NAME=env:VARIABLE, NAME=file:PATH or NAME=aws[:REGION]. The sidecar
	// lends them only to callers with a key, and only for routes that it meters or knows to be free.
	Credentials []string
	// CredentialValues are further credentials by the name of the upstream, for a program that embeds the sidecar.
	CredentialValues map[string]string
	// ModelCallsOnly lends the credentials only for calls of models, token counts and lists of models, and not for files and other
	// stored objects.
	ModelCallsOnly bool
	// MembersOnly accepts only the API keys of members. Those keys have the role agent.
	MembersOnly bool
	// CallerKey lets callers borrow credentials from a sidecar that has no API keys. See NewCallerKey.
	CallerKey string
	// Free names the providers whose models cost no money. Their tokens still count.
	Free []string
	// ModelMap names the model whose price applies to an alias or a deployment, each as NAME/ALIAS=MODEL.
	ModelMap []string
	// Agent pays for a request if neither the request nor its API key names an agent. Default: DefaultAgent.
	Agent string
	// AgentHeader is a further header that names the agent, such as X-OpenWebUI-User-Email.
	AgentHeader string
	// FixedAgent rejects requests that name another agent than their API key does or, if the key has no
	// name, than Agent.
	FixedAgent bool
	// Session is the session of requests that name none. With FixedAgent, it is the session of all requests. Default: none.
	Session string
	// DefaultOutput is the number of output tokens to hold for a call without a maximum. Default: DefaultOutput.
	DefaultOutput int
	// BudgetStatus is the status of a denial that waiting does not resolve soon: 402 (default, also 0), which
	// clients treat as final, or 429.
	BudgetStatus int
	// LowerOutput lets the sidecar lower the maximum output of a request to what a strict budget has left.
	LowerOutput bool
	// MaxDelay is how long the sidecar delays a call that a rate denies. Default (0): 5 s. If it is negative, calls never wait, not
	// for open holds either.
	MaxDelay time.Duration
}

// Validate reports the first invalid setting.
func (s *Settings) Validate() error {
	_, err := s.parse()
	return err
}

// upstream is a configured destination.
type upstream struct {
	name       string
	url        *url.URL
	hasVersion bool // its URL ends in /v1
	service    bool // not a provider of models
	free       bool
	models     map[string]string // by alias
	credential credential        // nil = callers bring their own
	dialect    dialect
	metrics    upstreamMetrics

	self            *recognition
	looksSelfHosted bool // by its name or its port
}

// parse validates the settings and returns the upstreams by name. It reads no credential.
func (s *Settings) parse() (map[string]*upstream, error) {
	if err := s.checkValues(); err != nil {
		return nil, err
	}
	upstreams := make(map[string]*upstream)
	for i, text := range slices.Concat(s.Models, s.Services) {
		if i < len(s.Models) {
			text = withKnownURL(text)
		}
		u, err := parseUpstream(text)
		if err != nil {
			return nil, err
		}
		if upstreams[u.name] != nil {
			return nil, fmt.Errorf("two upstreams have the name %s: rename one", u.name)
		}
		u.service = i >= len(s.Models)
		upstreams[u.name] = u
	}
	if len(upstreams) == 0 {
		return nil, errors.New("no upstream is configured: name a model provider or a service")
	}
	if err := s.applyPricing(upstreams); err != nil {
		return nil, err
	}
	return upstreams, s.applyCredentials(upstreams)
}

func (s *Settings) checkValues() error {
	if s.Agent != "" {
		if err := api.CheckAgent("the agent", s.Agent); err != nil {
			return err
		}
	}
	if s.Session != "" {
		if err := api.CheckSession("the session", s.Session); err != nil {
			return err
		}
	}
	switch {
	case s.DefaultOutput < 0 || int64(s.DefaultOutput) > maxOutput:
		return fmt.Errorf("the default output is %d tokens: use 1 to %d", s.DefaultOutput, int64(maxOutput))
	case s.BudgetStatus != 0 && s.BudgetStatus != http.StatusPaymentRequired && s.BudgetStatus != http.StatusTooManyRequests:
		return fmt.Errorf("the budget status is %d: use 402 or 429", s.BudgetStatus)
	case s.CallerKey != "" && !isCallerKey(s.CallerKey):
		return fmt.Errorf("the caller key is invalid: use ock_, 16 hex digits, _ and at least %d random characters", minCallerSecret)
	}
	return nil
}

// applyPricing marks the free upstreams, and gives each upstream its aliases.
func (s *Settings) applyPricing(upstreams map[string]*upstream) error {
	for _, name := range s.Free {
		u := upstreams[name]
		if u == nil || u.service {
			return fmt.Errorf("the free upstream %q is not a configured provider of models: add it, or correct the name", name)
		}
		u.free = true
	}
	for _, text := range s.ModelMap {
		from, model, _ := strings.Cut(text, "=")
		name, alias, _ := strings.Cut(from, "/")
		u := upstreams[name]
		switch {
		case alias == "" || !isModelName(model):
			return fmt.Errorf("invalid model map %q: use UPSTREAM/ALIAS=MODEL, such as azure/prod=gpt-4o", text)
		case u == nil || u.service:
			return fmt.Errorf("the model map %q names no configured provider of models: add %s, or correct the name", text, name)
		case u.models[alias] != "":
			return fmt.Errorf("%s is mapped twice: remove one", from)
		case u.models == nil:
			u.models = make(map[string]string)
		}
		u.models[alias] = model
	}
	return nil
}

// applyCredentials gives the upstreams their credentials. Its errors do not repeat a setting, which may be a secret by mistake.
func (s *Settings) applyCredentials(upstreams map[string]*upstream) error {
	sources := slices.Clone(s.Credentials)
	for name := range s.CredentialValues {
		sources = append(sources, name)
	}
	for i, text := range sources {
		name, source, _ := strings.Cut(text, "=")
		u := upstreams[name]
		var err error
		switch {
		case u == nil || u.service:
			return errors.New("a credential names no configured provider of models: use NAME=env:VARIABLE, NAME=file:PATH or NAME=aws")
		case u.credential != nil:
			return fmt.Errorf("the upstream %s has two credentials: remove one", name)
		case i >= len(s.Credentials):
			u.credential = &secret{read: func() (string, error) { return s.CredentialValues[name], nil }}
		default:
			u.credential, err = parseCredential(u, source)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isModelName reports whether usage can be billed under a name. Models and agents have the same rules.
func isModelName(name string) bool { return name != "" && api.CheckAgent("model", name) == nil }

const nameCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"

// parseUpstream reads NAME=URL. Its errors do not repeat the URL, which may contain a password.
func parseUpstream(text string) (*upstream, error) {
	name, address, found := strings.Cut(text, "=")
	if !found || name == "" || strings.Trim(name, nameCharacters) != "" {
		return nil, errors.New("an upstream has no name of letters, digits, - and _: " +
			"use NAME=URL, such as local=http://127.0.0.1:11434")
	}
	if name == agentSegment {
		return nil, fmt.Errorf("the path /%s names the agent: give the upstream another name", name)
	}
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" ||
		u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return nil, fmt.Errorf("the upstream %s needs an http or https URL without user, query and fragment", name)
	}
	return &upstream{
		name: name, url: u, dialect: dialectOf(name, u), self: newRecognition(u.Hostname()),
		hasVersion:      strings.HasSuffix(strings.TrimRight(u.Path, "/"), "/v1"),
		looksSelfHosted: usualNames.MatchString(name+u.Hostname()) || slices.Contains(usualPorts, u.Port()),
	}, nil
}
