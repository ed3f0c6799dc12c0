package wiring

import (
	"cmp"
	"crypto/rand"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/llm/providers"
	"github.com/openclaw/clawd/sidecar"
)

// Wiring is how the calls of a program reach the sidecar of its run.
type Wiring struct {
	Own       environ.Variables   // of the user
	dotenvs   []environ.Variables // see environ.ReadDotenvs
	Upstreams []*Upstream
	Sites     Sites // nil = the run intercepts nothing
	// Key lets a caller use the providers' keys. Password only lets a client use the proxy, so tool servers may have it.
	Key, Password string
	Session       string
	IsNested      bool
	Scratch       string // see keeper
	Clawd         string // this executable, as a word for a shell
	// KeepsKeys gives the program the real keys instead of stand-ins.
	KeepsKeys bool
	// SparesPython and SparesNode leave PYTHONPATH and NODE_OPTIONS as the user has them.
	SparesPython, SparesNode bool

	// See Adapt.
	program  string
	reactsTo string
	urls     URLs

	// These are known when the run listens.
	Addr, ProxyAddr string            // of the sidecar and of the proxy
	Trust           environ.Variables // the variables that make clients trust the authority of the run
	// ProxiesHTTP sends plain HTTP through the run, too. Python ignores all proxies of the system
	// as soon as one variable names a proxy.
	ProxiesHTTP   bool
	preloadOption string
	SearchPaths   environ.Variables // the directories that the run puts first in variables such as PATH
}

// New finds the providers in an environment. models are as in Request.
func New(own environ.Variables, dotenvs []environ.Variables, models []string, intercept bool) (*Wiring, error) {
	all, err := upstreams(own, models)
	if err != nil {
		return nil, err
	}
	w := &Wiring{Own: own, dotenvs: dotenvs, Upstreams: all, Password: rand.Text(), SearchPaths: environ.Variables{}}
	if intercept {
		w.Upstreams = withHostedProviders(all)
		w.Sites = findSites(w.Upstreams, append([]environ.Variables{own}, dotenvs...)...)
	}
	return w, nil
}

// URLs says what the variables for base URLs name, for the calls that the proxy can intercept.
type URLs int

const (
	ClawdURLs URLs = iota // the sidecar
	RealURLs              // the providers
	OwnURLs               // what the user has set; the other variables stay unset
)

// Adapt chooses the base URLs for a program. reactsTo is an upstream whose base URL must stay unset.
func (w *Wiring) Adapt(program, reactsTo string, urls URLs) {
	w.program = program
	w.reactsTo = reactsTo
	w.urls = urls
}

// MeterChatGPT intercepts the calls of a ChatGPT login.
func (w *Wiring) MeterChatGPT() {
	isAPI := func(path string) bool { return strings.Contains(path, "/codex/responses") }
	for _, host := range []string{ChatGPTHost, "*." + ChatGPTHost} { // An account can have a host in its region.
		w.Sites = append(w.Sites, Site{upstream: OpenAI, Host: host, port: HTTPSPort, isAPI: isAPI})
	}
}

// Nest returns the wiring of a run inside the one of w.
func (w *Wiring) Nest(session string) *Wiring {
	nested := *w
	nested.Session = session
	nested.IsNested = true
	return &nested
}

// otherGateways is the upstream of the gateways that are not named after a known provider.
const otherGateways = "gateway"

// AddGateway intercepts the calls to a gateway, if that is possible and no site has them yet.
func (w *Wiring) AddGateway(g Gateway) {
	if _, reachable := Interceptable(g.URL); !reachable || w.Meters(g.URL) {
		return
	}
	u := FindUpstream(w.Upstreams, g.Upstream)
	if u == nil || u.Local {
		u = FindUpstream(w.Upstreams, otherGateways)
	}
	if u == nil {
		u = &Upstream{Provider: sidecar.Provider{Name: otherGateways}, Target: HostOf(g.URL)}
		w.Upstreams = append(w.Upstreams, u)
	}
	w.Sites.addURL(u.Name, g.URL)
}

// Meters reports whether the proxy reads the calls to a base URL.
func (w *Wiring) Meters(baseURL string) bool {
	u, reachable := Interceptable(baseURL)
	return reachable && len(w.Sites.At(CanonicalHost(u.Hostname()), cmp.Or(u.Port(), HTTPSPort))) > 0
}

// RemedyFor says how the calls to a gateway can be limited.
func (w *Wiring) RemedyFor(g Gateway) string {
	_, reachable := Interceptable(g.URL)
	switch {
	case !w.Intercepts():
		return "leave --no-intercept out"
	case reachable:
		return "pass --model NAME=URL to the outer clawd run"
	}
	return "if these calls cost money, use HTTPS and a name of the host, or remove the setting and pass --model NAME=URL"
}

// Intercepts reports whether the run reads calls that are addressed to the providers.
func (w *Wiring) Intercepts() bool { return w.Sites != nil }

// Adapts reports whether a program that ignores base URLs needs settings for an upstream. Interception reaches its calls without
// them, but does not send the calls to another URL that the user has given.
func (w *Wiring) Adapts(u *Upstream) bool { return !w.Intercepts() || u.Target != "" }

// BaseURL includes the key, because a program with a login of its own sends no other.
func (w *Wiring) BaseURL(upstream string) string {
	return "http://" + w.Addr + "/key/" + w.Key + w.SessionPath() + "/" + upstream
}

// SessionPath tells the calls of a nested run from those of the run around it.
func (w *Wiring) SessionPath() string {
	if !w.IsNested {
		return ""
	}
	return "/session/" + w.Session
}

// withoutSharedServers keeps agents from handing their work to a background server that other starts share. Every program gets
// these variables, because it may start an agent.
var withoutSharedServers = environ.Variables{"CLAUDE_CODE_DISABLE_AGENT_VIEW": "1", "CLINE_SESSION_BACKEND_MODE": "local"}

// Environment returns the variables of the program.
func (w *Wiring) Environment() environ.Variables {
	env := maps.Clone(w.Own)
	w.hideKeys(env)
	for _, u := range w.Upstreams {
		for name, path := range u.BaseURLs {
			if !w.setsBaseURL(u, name) {
				continue
			}
			// Recorded tests expect the real URL, and Claude Code turns features off without it. The URL of Bedrock would fix a region.
			realURL := cmp.Or(w.Own[name], cmp.Or(u.Target, u.URL)+path)
			needsSidecar := u.Named || u.Name == Bedrock || !w.Meters(realURL)
			if w.urls == ClawdURLs || needsSidecar {
				env[name] = w.BaseURL(u.Name) + path
			} else {
				env[name] = realURL
			}
		}
	}
	for name, dirs := range w.SearchPaths {
		env.Prepend(name, dirs)
	}
	w.Connect(env)
	return env
}

// The variables with which a run loads its code into Node.js and Python.
const (
	NodeOptions = "NODE_OPTIONS"
	PythonPath  = "PYTHONPATH"
)

// Connect sets the variables that lead the processes of a run to its keeper.
func (w *Wiring) Connect(env environ.Variables) {
	options := env[NodeOptions]
	maps.Copy(env, w.Connection())
	if strings.Contains(options, w.preloadOption) {
		env[NodeOptions] = options
	} else {
		env[NodeOptions] = strings.TrimSpace(w.preloadOption + " " + options)
	}
	if env[NodeOptions] == "" {
		delete(env, NodeOptions)
	}
	maps.Copy(env, withoutSharedServers)
	env[KeyVariable] = w.Key
	env[URLVariable] = "http://" + w.Addr
}

// Connection returns the variables that a tool server needs for its calls to be counted. None of them lends a provider's key.
func (w *Wiring) Connection() environ.Variables {
	env := environ.Variables{SessionVariable: w.Session}
	w.setProxies(env)
	maps.Copy(env, w.Trust)
	if w.preloadOption != "" {
		env[NodeOptions] = w.preloadOption
	}
	return env
}

func isJavaScriptRuntime(program string) bool {
	return slices.Contains([]string{"node", "nodejs", "bun", "deno", "tsx", "ts-node", "npm", "pnpm", "yarn"}, program)
}

// setsBaseURL reports whether the program gets one of the BaseURLs of an upstream. If interception reaches the calls as well, the
// run leaves out a variable that could change their destination, or the way in which the program starts.
func (w *Wiring) setsBaseURL(u *Upstream, name string) bool {
	switch {
	case !w.Intercepts(), u.Named && u.urlFrom == "" && u.Target != "":
		return true
	case w.Own[name] != "":
		_, reachable := Interceptable(w.Own[name])
		namesOtherServer := u.urlFrom != "" && w.Own[name] != w.Own[u.urlFrom]
		return !reachable || !namesOtherServer
	case w.reactsTo == u.Name:
		return false
	case w.urls == OwnURLs && !u.Named:
		return false // The variable would override a .env file that the agent writes later.
	case u.Name == Bedrock && !u.Named && w.hasKey(u):
		// Unlike a signature, an API key does not tell the sidecar the region that the program has chosen, and boto3 refuses to send
		// it over plain HTTP. Only the AWS SDK for JavaScript needs the base URL, because it ignores proxies.
		if name != AWSEndpointVariable || !isJavaScriptRuntime(w.program) {
			return false
		}
	}
	// Programs prefer a variable to the line in a .env file, and may prefer it to an alias.
	aliases := u.URLVariables()
	inFile := slices.ContainsFunc(w.dotenvs, func(file environ.Variables) bool { return file.First(aliases) != "" })
	inAlias := u.Target == "" && w.Own.First(aliases) != ""
	return !inFile && !inAlias
}

// DropDefaultURLs removes the variables of a .env file that name a provider's usual address.
func DropDefaultURLs(file environ.Variables) {
	for _, p := range providers.All {
		for name, path := range p.BaseURLs {
			if strings.TrimRight(file[name], "/") == p.URL+path {
				delete(file, name)
			}
		}
	}
}

// hasKey reports whether the environment or a .env file has a key of the upstream.
func (w *Wiring) hasKey(u *Upstream) bool {
	inSource := func(source environ.Variables) bool { return source.First(u.KeyVariables) != "" }
	return inSource(w.Own) || slices.ContainsFunc(w.dotenvs, inSource)
}

// UnreachableVariables returns the variables with which a .env file sends calls past both the base URLs and the proxy.
func (w *Wiring) UnreachableVariables() []string {
	var names []string
	for _, u := range w.Upstreams {
		for _, name := range u.URLVariables() {
			bypasses := func(file environ.Variables) bool {
				_, reachable := Interceptable(file[name])
				return file[name] != "" && !reachable
			}
			if !u.Local && u.Target == "" && w.Own[name] == "" && slices.ContainsFunc(w.dotenvs, bypasses) {
				names = append(names, name)
			}
		}
	}
	return names
}

// HasProviderKey reports whether the environment or a .env file has the key of any provider.
func (w *Wiring) HasProviderKey() bool { return slices.ContainsFunc(w.Upstreams, w.hasKey) }

// shortestSecret keeps placeholders such as "none" from being taken for copies of a key.
const shortestSecret = 12

// hideKeys replaces the keys of the providers and of the cluster, also where other variables have copies.
func (w *Wiring) hideKeys(env environ.Variables) {
	var copies []string // pairs of a key and its replacement
	replace := func(name, value string) {
		if key := strings.TrimSpace(w.Own[name]); len(key) >= shortestSecret {
			copies = append(copies, key, cmp.Or(value, w.Key))
		}
		env[name] = value
		if value == "" {
			delete(env, name)
		}
	}
	replace("CLAWD_API_KEY", "")
	replace("OPENCLAW_API_KEY", "")
	for _, u := range w.Upstreams {
		if w.KeepsKeys && !u.Named {
			continue
		}
		for _, name := range u.KeyVariables {
			if key := strings.TrimSpace(w.Own[name]); key != "" {
				replace(name, StandIn(key))
			}
		}
		if u.Named && len(u.KeyVariables) > 0 && w.Own.First(u.KeyVariables) == "" {
			env[u.KeyVariables[0]] = w.Key // Clients do not start without a key, even if the server of the user needs none.
		}
		if u.Name == Bedrock && u.Named { // Otherwise, the program may need these keys for other services.
			replace("AWS_ACCESS_KEY_ID", w.Key)
			replace("AWS_SECRET_ACCESS_KEY", w.Key)
			replace("AWS_SESSION_TOKEN", "")
			replace("AWS_BEARER_TOKEN_BEDROCK", "") // boto3 sends it only over HTTPS.
		}
	}
	replacer := strings.NewReplacer(copies...)
	for name, value := range env {
		env[name] = replacer.Replace(value)
	}
}

// setProxies sends HTTPS to the proxy of the run, and keeps the calls of base URLs away from all proxies.
func (w *Wiring) setProxies(env environ.Variables) {
	direct := w.Own.EitherCase("NO_PROXY")
	if !w.Intercepts() {
		hasProxy := cmp.Or(w.Own.EitherCase("HTTPS_PROXY"), w.Own.EitherCase("HTTP_PROXY"), w.Own.EitherCase("ALL_PROXY")) != ""
		if hasProxy && direct != "*" {
			env.SetBothCases("NO_PROXY", strings.TrimPrefix(direct+",127.0.0.1", ","))
		}
		return
	}
	proxyURL := "http://" + w.Session + ":" + w.Password + "@" + w.ProxyAddr // The name of the user tells the run.
	entries := strings.Fields(strings.ReplaceAll(direct, ",", " "))
	kept := slices.DeleteFunc(slices.Clone(entries), w.Sites.bypassedBy)
	if w.ProxiesHTTP || len(kept) < len(entries) {
		env.SetBothCases("HTTP_PROXY", proxyURL) // The proxy of the run still applies the entries that the program has lost.
	}
	env.SetBothCases("NO_PROXY", strings.Join(append(kept, "localhost", "127.0.0.1", "::1"), ","))
	env.SetBothCases("HTTPS_PROXY", proxyURL)
	env["AIOHTTP_TRUST_ENV"] = "True" // LiteLLM passes it to aiohttp, which otherwise ignores proxies.
}

// Gateway is a base URL that the settings of a program name.
type Gateway struct {
	Upstream, URL string
	Source        string // the file or the flag
}

// HostOf returns the part of a URL that contains no secret.
func HostOf(address string) string {
	if u, err := url.Parse(address); err == nil && u.Host != "" {
		return u.Scheme + "://" + u.Host
	}
	return "an address that clawd cannot read"
}
