package launch

import (
	"cmp"
	"crypto/rand"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/openclaw/clawd/sidecar"
)

// wiring is how the calls of a program reach the sidecar of its run.
type wiring struct {
	own       environment   // of the user
	dotenvs   []environment // see readDotenvs
	upstreams []*upstream
	sites     sites // nil = the run intercepts nothing
	// key lets a caller use the providers' keys. password only lets a client use the proxy, so tool servers may have it.
	key, password string
	session       string
	isNested      bool
	scratch       string // see keeper
	clawd         string // this executable, as a word for a shell

	// See adapt.
	program  string
	reactsTo string
	realURLs bool

	// These are known when the run listens.
	addr, proxyAddr string      // of the sidecar and of the proxy
	trust           environment // the variables that make clients trust the authority of the run
	preloadOption   string
	searchPaths     environment // the directories that the run puts first in variables such as PATH
}

// wireProgram finds the providers of a program in its environment and in its settings.
func wireProgram(p *program, r *Request) (*wiring, error) {
	p.adapter.inspect(p)
	own := maps.Clone(p.env)
	for name := range p.variables {
		if slices.Contains(proxyVariables, strings.ToUpper(name)) {
			own.setBothCases(strings.ToUpper(name), p.variables.eitherCase(strings.ToUpper(name)))
		} else {
			own[name] = p.variables[name]
		}
	}
	var dotenvs []environment
	if !r.NoIntercept {
		dotenvs = readDotenvs(p.dir, p.home())
	}
	w, err := newWiring(own, dotenvs, r.Models, !r.NoIntercept)
	if err != nil {
		return nil, err
	}
	w.adapt(p, r.BaseURLs)
	if !w.intercepts() {
		return w, nil
	}
	for _, g := range p.gateways {
		w.addGateway(g)
	}
	if r.Plan > 0 {
		for _, host := range []string{chatGPTHost, "*." + chatGPTHost} { // An account can have a host in its region.
			w.sites = append(w.sites, site{upstream: openAI, host: host, port: httpsPort, isAPI: containsAny("/codex/responses")})
		}
	}
	return w, nil
}

// newWiring finds the providers in an environment. models are as in Request.
func newWiring(own environment, dotenvs []environment, models []string, intercept bool) (*wiring, error) {
	all, err := upstreams(own, models)
	if err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	w := &wiring{own: own, dotenvs: dotenvs, upstreams: all, password: rand.Text(), searchPaths: environment{}}
	w.clawd = shellWord(filepath.ToSlash(self))
	if intercept {
		w.upstreams = withHostedProviders(all)
		w.sites = findSites(w.upstreams, append([]environment{own}, dotenvs...)...)
	}
	return w, nil
}

// adapt chooses the base URLs for a program. baseURLs is as in Request.
func (w *wiring) adapt(p *program, baseURLs string) {
	w.program = p.name
	w.reactsTo = p.reactsTo
	w.realURLs = baseURLs == RealURLs || baseURLs == "" && p.isAgent
}

// otherGateways is the upstream of the gateways that are not named after a known provider.
const otherGateways = "gateway"

// addGateway intercepts the calls to a gateway, if that is possible and no site has them yet.
func (w *wiring) addGateway(g gateway) {
	if _, reachable := interceptable(g.url); !reachable || w.meters(g.url) {
		return
	}
	u := findUpstream(w.upstreams, g.upstream)
	if u == nil || u.Local {
		u = findUpstream(w.upstreams, otherGateways)
	}
	if u == nil {
		u = &upstream{Provider: sidecar.Provider{Name: otherGateways}, url: hostOf(g.url)}
		w.upstreams = append(w.upstreams, u)
	}
	w.sites.addURL(u.Name, g.url)
}

// meters reports whether the proxy reads the calls to a base URL.
func (w *wiring) meters(baseURL string) bool {
	u, reachable := interceptable(baseURL)
	return reachable && len(w.sites.at(canonicalHost(u.Hostname()), cmp.Or(u.Port(), httpsPort))) > 0
}

// remedyFor says how the calls to a gateway can be limited.
func (w *wiring) remedyFor(g gateway) string {
	_, reachable := interceptable(g.url)
	switch {
	case !w.intercepts():
		return "leave --no-intercept out"
	case reachable:
		return "pass --model NAME=URL to the outer clawd run"
	}
	return "if these calls cost money, use HTTPS and a name of the host, or remove the setting and pass --model NAME=URL"
}

func (w *wiring) intercepts() bool { return w.sites != nil }

// adapts reports whether a program that ignores base URLs needs settings for an upstream. Interception reaches its calls without
// them, but does not send the calls to another URL that the user has given.
func (w *wiring) adapts(u *upstream) bool { return !w.intercepts() || u.url != "" }

// baseURL includes the key, because a program with a login of its own sends no other.
func (w *wiring) baseURL(upstream string) string {
	return "http://" + w.addr + "/key/" + w.key + w.sessionPath() + "/" + upstream
}

// sessionPath tells the calls of a nested run from those of the run around it.
func (w *wiring) sessionPath() string {
	if !w.isNested {
		return ""
	}
	return "/session/" + w.session
}

// withoutSharedServers keeps agents from handing their work to a background server that other starts share. Every program gets
// these variables, because it may start an agent.
var withoutSharedServers = environment{"CLAUDE_CODE_DISABLE_AGENT_VIEW": "1", "CLINE_SESSION_BACKEND_MODE": "local"}

// environment returns the variables of the program.
func (w *wiring) environment() environment {
	env := maps.Clone(w.own)
	w.hideKeys(env)
	for _, u := range w.upstreams {
		for name, path := range u.BaseURLs {
			if !w.setsBaseURL(u, name) {
				continue
			}
			// Recorded tests expect the real URL, and Claude Code turns features off without it. The URL of Bedrock would fix a region.
			realURL := cmp.Or(w.own[name], cmp.Or(u.url, u.URL)+path)
			if w.realURLs && !u.named && u.Name != bedrock && w.meters(realURL) {
				env[name] = realURL
			} else {
				env[name] = w.baseURL(u.Name) + path
			}
		}
	}
	for name, dirs := range w.searchPaths {
		env.prepend(name, dirs)
	}
	w.connect(env)
	return env
}

const nodeOptions = "NODE_OPTIONS"

// connect sets the variables that lead the processes of a run to its keeper.
func (w *wiring) connect(env environment) {
	options := env[nodeOptions]
	maps.Copy(env, w.connection())
	if strings.Contains(options, w.preloadOption) {
		env[nodeOptions] = options
	} else {
		env[nodeOptions] = strings.TrimSpace(w.preloadOption + " " + options)
	}
	if env[nodeOptions] == "" {
		delete(env, nodeOptions)
	}
	maps.Copy(env, withoutSharedServers)
	env[keyVariable] = w.key
	env[urlVariable] = "http://" + w.addr
}

// connection returns the variables that a tool server needs for its calls to be counted. None of them lends a provider's key.
func (w *wiring) connection() environment {
	env := environment{sessionVariable: w.session}
	w.setProxies(env)
	maps.Copy(env, w.trust)
	if w.preloadOption != "" {
		env[nodeOptions] = w.preloadOption
	}
	return env
}

func isJavaScriptRuntime(program string) bool {
	return slices.Contains([]string{"node", "nodejs", "bun", "deno", "tsx", "ts-node", "npm", "pnpm", "yarn"}, program)
}

// setsBaseURL reports whether the program gets one of the BaseURLs of an upstream. If interception reaches the calls as well, the
// run leaves out a variable that could change their destination, or the way in which the program starts.
func (w *wiring) setsBaseURL(u *upstream, name string) bool {
	switch {
	case !w.intercepts(), u.named && u.urlFrom == "" && u.url != "":
		return true
	case w.own[name] != "":
		_, reachable := interceptable(w.own[name])
		namesOtherServer := u.urlFrom != "" && w.own[name] != w.own[u.urlFrom]
		return !reachable || !namesOtherServer
	case w.reactsTo == u.Name:
		return false
	case u.Name == bedrock && !u.named && w.hasKey(u):
		// Unlike a signature, an API key does not tell the sidecar the region that the program has chosen, and boto3 refuses to send
		// it over plain HTTP. Only the AWS SDK for JavaScript needs the base URL, because it ignores proxies.
		if name != awsEndpointVariable || !isJavaScriptRuntime(w.program) {
			return false
		}
	}
	// Programs prefer a variable to the line in a .env file, and may prefer it to an alias.
	aliases := u.urlVariables()
	inFile := slices.ContainsFunc(w.dotenvs, func(file environment) bool { return file.first(aliases) != "" })
	inAlias := u.url == "" && w.own.first(aliases) != ""
	return !inFile && !inAlias
}

// hasKey reports whether the environment or a .env file has a key of the upstream.
func (w *wiring) hasKey(u *upstream) bool {
	inSource := func(source environment) bool { return source.first(u.KeyVariables) != "" }
	return inSource(w.own) || slices.ContainsFunc(w.dotenvs, inSource)
}

// unreachableVariables returns the variables with which a .env file sends calls past both the base URLs and the proxy.
func (w *wiring) unreachableVariables() []string {
	var names []string
	for _, u := range w.upstreams {
		for _, name := range u.urlVariables() {
			bypasses := func(file environment) bool {
				_, reachable := interceptable(file[name])
				return file[name] != "" && !reachable
			}
			if !u.Local && u.url == "" && w.own[name] == "" && slices.ContainsFunc(w.dotenvs, bypasses) {
				names = append(names, name)
			}
		}
	}
	return names
}

// shortestSecret keeps placeholders such as "none" from being taken for copies of a key.
const shortestSecret = 12

// hideKeys replaces the keys of the providers and of the cluster, also where other variables have copies.
func (w *wiring) hideKeys(env environment) {
	var copies []string // pairs of a key and its replacement
	replace := func(name, value string) {
		if key := strings.TrimSpace(w.own[name]); len(key) >= shortestSecret {
			copies = append(copies, key, cmp.Or(value, w.key))
		}
		env[name] = value
		if value == "" {
			delete(env, name)
		}
	}
	replace("OPENCLAW_API_KEY", "")
	for _, u := range w.upstreams {
		for _, name := range u.KeyVariables {
			if key := strings.TrimSpace(w.own[name]); key != "" {
				replace(name, standIn(key))
			}
		}
		if u.named && len(u.KeyVariables) > 0 && w.own.first(u.KeyVariables) == "" {
			env[u.KeyVariables[0]] = w.key // Clients do not start without a key, even if the server of the user needs none.
		}
		if u.Name == bedrock && u.named { // Otherwise, the program may need these keys for other services.
			replace("AWS_ACCESS_KEY_ID", w.key)
			replace("AWS_SECRET_ACCESS_KEY", w.key)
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
func (w *wiring) setProxies(env environment) {
	direct := w.own.eitherCase("NO_PROXY")
	if !w.intercepts() {
		hasProxy := cmp.Or(w.own.eitherCase("HTTPS_PROXY"), w.own.eitherCase("HTTP_PROXY"), w.own.eitherCase("ALL_PROXY")) != ""
		if hasProxy && direct != "*" {
			env.setBothCases("NO_PROXY", strings.TrimPrefix(direct+",127.0.0.1", ","))
		}
		return
	}
	proxyURL := "http://" + w.session + ":" + w.password + "@" + w.proxyAddr // The name of the user tells the run.
	entries := strings.Fields(strings.ReplaceAll(direct, ",", " "))
	kept := slices.DeleteFunc(slices.Clone(entries), w.sites.bypassedBy)
	if len(kept) < len(entries) {
		env.setBothCases("HTTP_PROXY", proxyURL) // The proxy of the run still applies the entries that the program has lost.
	}
	env.setBothCases("NO_PROXY", strings.Join(append(kept, "localhost", "127.0.0.1", "::1"), ","))
	env.setBothCases("HTTPS_PROXY", proxyURL)
	env["AIOHTTP_TRUST_ENV"] = "True" // LiteLLM passes it to aiohttp, which otherwise ignores proxies.
}
