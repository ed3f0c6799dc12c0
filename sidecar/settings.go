package sidecar

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/openclaw/clawd/api"
)

// Defaults of Settings.
const (
	DefaultAgent  = "default"
	DefaultOutput = 512
)

// Settings are what an operator configures. At least one upstream is required.
type Settings struct {
	// Models are providers of language models, each as NAME=URL. NAME is the first segment of the path.
	Models []string
	// Services are other HTTP services, in the same form. A request costs one token, or what its header
	// X-Clawd-Tokens says.
	Services []string
	// Agent pays for a request if neither the request nor its API key names an agent. Default: DefaultAgent.
	Agent string
	// FixedAgent rejects requests that name another agent than their API key does or, if the key has no
	// name, than Agent.
	FixedAgent bool
	// DefaultOutput is the number of output tokens to hold for a call without a maximum. Default: DefaultOutput.
	DefaultOutput int
}

// Validate reports the first invalid setting.
func (s *Settings) Validate() error {
	_, err := s.parse()
	return err
}

// upstream is a configured destination.
type upstream struct {
	name    string
	url     *url.URL
	service bool // not a provider of models
	metrics upstreamMetrics
}

// parse validates the settings and returns the upstreams by name.
func (s *Settings) parse() (map[string]*upstream, error) {
	if s.Agent != "" {
		if err := api.CheckAgent("the agent", s.Agent); err != nil {
			return nil, err
		}
	}
	if s.DefaultOutput < 0 || int64(s.DefaultOutput) > maxOutput {
		return nil, fmt.Errorf("the default output is %d tokens: use 1 to %d", s.DefaultOutput, int64(maxOutput))
	}
	upstreams := make(map[string]*upstream)
	for i, text := range slices.Concat(s.Models, s.Services) {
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
	return upstreams, nil
}

const nameCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"

// parseUpstream reads NAME=URL. Its errors do not repeat the URL, which may contain a password.
func parseUpstream(text string) (*upstream, error) {
	name, address, found := strings.Cut(text, "=")
	if !found || name == "" || strings.Trim(name, nameCharacters) != "" {
		return nil, errors.New("an upstream has no name of letters, digits, - and _: use NAME=URL, such as local=http://127.0.0.1:11434")
	}
	if name == agentSegment {
		return nil, fmt.Errorf("the path /%s names the agent: give the upstream another name", name)
	}
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return nil, fmt.Errorf("the upstream %s needs an http or https URL without user, query and fragment", name)
	}
	return &upstream{name: name, url: u}, nil
}
