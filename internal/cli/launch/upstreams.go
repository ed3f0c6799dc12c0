package launch

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/openclaw/clawd/sidecar"
)

// upstream is a provider as a run uses it.
type upstream struct {
	sidecar.Provider
	url        string // "" = that of the provider
	urlFrom    string // the variable that has set url, or ""
	credential string // the source that the sidecar reads; "" = the program brings its own
	named      bool   // by the user
}

// The upstreams that need special treatment.
const (
	azure   = "azure"
	bedrock = "bedrock"
	gemini  = "gemini"
	openAI  = "openai"
)

// agentKeys are further variables in which agents look for the key of a provider.
var agentKeys = map[string][]string{openAI: {"CODEX_API_KEY"}, "anthropic": {"ANTHROPIC_AUTH_TOKEN"}}

// upstreams returns the providers that have base URLs: the known ones, and those of models, which are NAME or NAME=URL. A base URL
// in the environment is where the program would have called, so the sidecar forwards there.
func upstreams(env environment, models []string) ([]*upstream, error) {
	var all []*upstream
	for _, p := range sidecar.Providers() {
		p.BaseURLs = maps.Clone(p.BaseURLs)
		p.KeyVariables = append(slices.Clip(p.KeyVariables), agentKeys[p.Name]...)
		u := &upstream{Provider: p}
		if name := env.first(slices.Sorted(maps.Keys(p.BaseURLs))); name != "" && !slices.ContainsFunc(models, u.hasURLIn) {
			u.useBaseURL(name, env[name])
		}
		all = append(all, u)
	}
	for _, text := range models {
		name, url, _ := strings.Cut(text, "=")
		u := findUpstream(all, name)
		if u == nil {
			if url == "" {
				return nil, fmt.Errorf("%w: a --model names no known provider: use NAME=URL, as in vllm=http://gpu:8000", ErrInvalid)
			}
			u = &upstream{Provider: customProvider(name)}
			all = append(all, u)
		}
		u.named = true
		if url != "" {
			u.url = strings.TrimSuffix(strings.TrimRight(url, "/"), "/v1") // The clients add the version.
		}
	}
	endpoint := cmp.Or(env["AZURE_OPENAI_ENDPOINT"], env["AZURE_API_BASE"])
	if endpoint != "" && findUpstream(all, azure) == nil {
		all = append(all, &upstream{Provider: customProvider(azure), url: endpoint})
	}
	for _, u := range all {
		if name := env.first(u.KeyVariables); name != "" {
			u.credential = "env:" + name
		} else if u.Name == bedrock {
			u.credential = "aws" // A signature of the program is invalid after a proxy.
		}
	}
	return all, nil
}

// findUpstream returns the upstream with a name, or nil.
func findUpstream(all []*upstream, name string) *upstream {
	for _, u := range all {
		if u.Name == name {
			return u
		}
	}
	return nil
}

// customProvider returns the variables of a provider that has no fixed URL.
func customProvider(name string) sidecar.Provider {
	if name == azure {
		urls := map[string]string{"AZURE_OPENAI_ENDPOINT": "", "AZURE_API_BASE": ""}
		return sidecar.Provider{Name: name, KeyVariables: []string{"AZURE_OPENAI_API_KEY", "AZURE_API_KEY"}, BaseURLs: urls}
	}
	prefix := variablePrefix(name)
	urls := map[string]string{prefix + "_BASE_URL": "/v1"}
	return sidecar.Provider{Name: name, KeyVariables: []string{prefix + "_API_KEY"}, BaseURLs: urls}
}

func variablePrefix(name string) string { return strings.ToUpper(strings.ReplaceAll(name, "-", "_")) }

// otherURLVariables are the variables for base URLs whose names do not follow from the name of their upstream.
var otherURLVariables = map[string][]string{
	azure:       {"AZURE_OPENAI_ENDPOINT", "AZURE_OPENAI_BASE_URL"},
	"azure_ai":  {"ANTHROPIC_FOUNDRY_BASE_URL"},
	"vertex_ai": {"ANTHROPIC_VERTEX_BASE_URL", "GOOGLE_VERTEX_BASE_URL"},
}

// urlVariables returns all variables in which some client looks for the base URL of the upstream. A run sets only BaseURLs.
func (u *upstream) urlVariables() []string {
	prefix := variablePrefix(u.Name)
	names := []string{prefix + "_BASE_URL", prefix + "_API_BASE"}
	names = append(names, otherURLVariables[u.Name]...)
	names = slices.AppendSeq(names, maps.Keys(u.BaseURLs))
	slices.Sort(names)
	return slices.Compact(names)
}

// upstreamOfURLVariable returns the provider whose base URL a variable sets, or "". A provider on this machine costs nothing.
func upstreamOfURLVariable(name string) string {
	known, _ := upstreams(nil, nil) // Only further providers can be invalid.
	for _, u := range withHostedProviders(known) {
		if !u.Local && slices.Contains(u.urlVariables(), name) {
			return u.Name
		}
	}
	return ""
}

func (u *upstream) hasURLIn(model string) bool { return strings.HasPrefix(model, u.Name+"=") }

// useBaseURL makes the sidecar forward to the value of one of BaseURLs.
func (u *upstream) useBaseURL(variable, value string) {
	if !strings.Contains(value, "://") { // as in OLLAMA_HOST
		if _, _, err := net.SplitHostPort(value); err != nil && u.Local {
			value += u.URL[strings.LastIndex(u.URL, ":"):]
		}
		value = "http://" + value
	}
	suffix := u.BaseURLs[variable]
	var found bool
	u.urlFrom = variable
	u.url, found = strings.CutSuffix(strings.TrimRight(value, "/"), suffix)
	if found {
		return
	}
	for name, path := range u.BaseURLs {
		u.BaseURLs[name] = strings.TrimPrefix(path, suffix) // The gateway has another path, which is now part of its URL.
	}
}

// configure adds the upstream to the settings of a sidecar.
func (u *upstream) configure(s *sidecar.Settings) {
	s.Models = append(s.Models, strings.TrimSuffix(u.Name+"="+u.url, "="))
	if u.credential != "" {
		s.Credentials = append(s.Credentials, u.Name+"="+u.credential)
	}
	if u.Local && !slices.Contains(s.Free, u.Name) {
		s.Free = append(s.Free, u.Name)
	}
}
