package wiring

import (
	"cmp"
	"errors"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/llm/providers"
	"github.com/openclaw/clawd/sidecar"
)

// Upstream is a provider as a run uses it.
type Upstream struct {
	sidecar.Provider
	Target     string // where calls go; "" = the URL of the provider
	urlFrom    string // the variable that has set the target, or ""
	Credential string // the source that the sidecar reads; "" = the program brings its own
	Named      bool   // by the user
}

// The upstreams that need special treatment.
const (
	azure   = "azure"
	Bedrock = "bedrock"
	Gemini  = "gemini"
	OpenAI  = "openai"
)

// upstreams returns the providers that have base URLs: the known ones, and those of models, which are NAME or NAME=URL. A base URL
// in the environment is where the program would have called, so the sidecar forwards there.
func upstreams(env environ.Variables, models []string) ([]*Upstream, error) {
	var all []*Upstream
	for _, p := range providers.All {
		if p.URL == "" || p.BaseURLs == nil {
			continue
		}
		u := newUpstream(p.Name)
		if name := env.First(slices.Sorted(maps.Keys(p.BaseURLs))); name != "" && !slices.ContainsFunc(models, u.hasURLIn) {
			u.useBaseURL(name, env[name])
		}
		all = append(all, u)
	}
	for _, text := range models {
		name, url, _ := strings.Cut(text, "=")
		u := FindUpstream(all, name)
		if u == nil {
			u = newUpstream(name)
			if url == "" && u.URL == "" {
				return nil, errors.New("a --model names no known provider: use NAME=URL, as in vllm=http://gpu:8000")
			}
			all = append(all, u)
		}
		u.Named = true
		if url != "" {
			u.Target = strings.TrimSuffix(strings.TrimRight(url, "/"), "/v1") // The clients add the version.
		}
	}
	endpoint := cmp.Or(env["AZURE_OPENAI_ENDPOINT"], env["AZURE_API_BASE"])
	if endpoint != "" && FindUpstream(all, azure) == nil {
		u := newUpstream(azure)
		u.Target = endpoint
		all = append(all, u)
	}
	for _, u := range all {
		if name := env.First(u.KeyVariables); name != "" {
			u.Credential = "env:" + name
		} else if u.Name == Bedrock {
			u.Credential = "aws" // A signature of the program is invalid after a proxy.
		}
	}
	return all, nil
}

// FindUpstream returns the upstream with a name, or nil.
func FindUpstream(all []*Upstream, name string) *Upstream {
	for _, u := range all {
		if u.Name == name {
			return u
		}
	}
	return nil
}

// newUpstream returns an upstream with its variables. If the table of providers has no base URL for
// the name, the variables follow from the name.
func newUpstream(name string) *Upstream {
	u := &Upstream{Provider: sidecar.Provider{Name: name}}
	if p := providers.Named(name); p != nil && p.Name == name {
		u.URL = p.URL
		u.Local = p.Local
		u.KeyVariables = slices.Concat(p.Keys, p.AgentKeys)
		u.BaseURLs = maps.Clone(p.BaseURLs)
	}
	if u.BaseURLs == nil {
		prefix := variablePrefix(name)
		u.BaseURLs = map[string]string{prefix + "_BASE_URL": "/v1"}
		u.KeyVariables = append([]string{prefix + "_API_KEY"}, u.KeyVariables...)
	}
	return u
}

func variablePrefix(name string) string { return strings.ToUpper(strings.ReplaceAll(name, "-", "_")) }

// URLVariables returns all variables in which some client looks for the base URL of the upstream. A run sets only BaseURLs.
func (u *Upstream) URLVariables() []string {
	prefix := variablePrefix(u.Name)
	names := []string{prefix + "_BASE_URL", prefix + "_API_BASE"}
	if p := providers.Named(u.Name); p != nil && p.Name == u.Name {
		names = append(names, p.URLVariables...)
	}
	names = slices.AppendSeq(names, maps.Keys(u.BaseURLs))
	slices.Sort(names)
	return slices.Compact(names)
}

// UpstreamOfURLVariable returns the provider whose base URL a variable sets, or "". A provider on this machine costs nothing.
func UpstreamOfURLVariable(name string) string {
	known, _ := upstreams(nil, nil) // Only further providers can be invalid.
	for _, u := range withHostedProviders(known) {
		if !u.Local && slices.Contains(u.URLVariables(), name) {
			return u.Name
		}
	}
	return ""
}

func (u *Upstream) hasURLIn(model string) bool { return strings.HasPrefix(model, u.Name+"=") }

// useBaseURL makes the sidecar forward to the value of one of BaseURLs.
func (u *Upstream) useBaseURL(variable, value string) {
	if !strings.Contains(value, "://") { // as in OLLAMA_HOST
		if _, _, err := net.SplitHostPort(value); err != nil && u.Local {
			value += u.URL[strings.LastIndex(u.URL, ":"):]
		}
		value = "http://" + value
	}
	suffix := u.BaseURLs[variable]
	var found bool
	u.urlFrom = variable
	u.Target, found = strings.CutSuffix(strings.TrimRight(value, "/"), suffix)
	if found {
		return
	}
	for name, path := range u.BaseURLs {
		u.BaseURLs[name] = strings.TrimPrefix(path, suffix) // The gateway has another path, which is now part of its URL.
	}
}

// Configure adds the upstream to the settings of a sidecar.
func (u *Upstream) Configure(s *sidecar.Settings) {
	s.Models = append(s.Models, strings.TrimSuffix(u.Name+"="+u.Target, "="))
	if u.Credential != "" {
		s.Credentials = append(s.Credentials, u.Name+"="+u.Credential)
	}
	if u.Local && !slices.Contains(s.Free, u.Name) {
		s.Free = append(s.Free, u.Name)
	}
}
