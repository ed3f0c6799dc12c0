package wiring

import (
	"cmp"
	"net/netip"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/llm/providers"
	"github.com/openclaw/clawd/sidecar"
)

const HTTPSPort = "443"

// Site is a host of a provider, whose connections a run intercepts.
type Site struct {
	upstream string
	Host     string // in small letters; * stands for any text
	port     string
	// isAPI reports whether an unknown route with this path may cost money.
	isAPI    func(path string) bool
	skipsWeb bool // see webHosts
}

// webHosts begins the names of the hosts in a provider's domain that serve pages and logins. A browser would reject the certificate of
// the run there. The expression is valid in JavaScript, too.
const webHosts = `(www|docs|api-docs|developers|cookbook|platform|console|chat|auth|accounts|help|support|community|status|cdn|assets)\.`

var isWebHost = regexp.MustCompile("^" + webHosts).MatchString

// expression returns a regular expression of JavaScript that matches the site as HOST:PORT.
func (s *Site) expression() string {
	address := strings.ReplaceAll(regexp.QuoteMeta(s.Host+":"+s.port), `\*`, ".*")
	if s.skipsWeb {
		return "(?!" + webHosts + ")" + address
	}
	return address
}

func (s *Site) has(host, port string) bool {
	matches, _ := path.Match(s.Host, host) // A host that is no valid pattern matches nothing.
	return matches && port == s.port && (!s.skipsWeb || !isWebHost(host))
}

// Domain returns the longest domain that contains all hosts of the site.
func (s *Site) Domain() string {
	star := strings.LastIndexByte(s.Host, '*')
	if star < 0 {
		return s.Host
	}
	_, parent, _ := strings.Cut(s.Host[star:], ".")
	return parent
}

// sitesOf returns the hosts of the API first. At the other hosts of a domain, only the routes that the sidecar knows cost money.
func sitesOf(p *providers.Provider) (all Sites) {
	for _, host := range p.Hosts {
		all = append(all, Site{upstream: p.Name, Host: host, port: HTTPSPort, isAPI: p.IsAPI})
	}
	for _, domain := range p.Domains {
		all = append(all,
			Site{upstream: p.Name, Host: "*api*." + domain, port: HTTPSPort, isAPI: p.IsAPI, skipsWeb: true},
			Site{upstream: p.Name, Host: "*." + domain, port: HTTPSPort, isAPI: func(string) bool { return false }, skipsWeb: true})
	}
	return all
}

// withHostedProviders adds an upstream for each provider that only interception reaches. Each request brings its host, so the URL
// of such an upstream is never called.
func withHostedProviders(all []*Upstream) []*Upstream {
	for _, p := range providers.All {
		if FindUpstream(all, p.Name) == nil {
			url := "https://" + strings.ReplaceAll(sitesOf(p)[0].Host, "*", "any")
			all = append(all, &Upstream{Provider: sidecar.Provider{Name: p.Name, KeyVariables: p.Keys}, Target: url})
		}
	}
	return all
}

// Sites are in the order of their precedence.
type Sites []Site

// findSites returns the hosts that the user has named with --model, then those of the known providers, and then those of the base
// URLs in the sources, which are the environment and the .env files.
func findSites(all []*Upstream, sources ...environ.Variables) Sites {
	var found Sites
	for _, u := range all {
		if u.Named {
			found.addURL(u.Name, u.Target)
		}
	}
	for _, p := range providers.All {
		hasKey := func(source environ.Variables) bool { return source.First(p.Keys) != "" }
		if !p.SharesHosts || slices.ContainsFunc(sources, hasKey) {
			found = append(found, sitesOf(p)...)
		}
	}
	for _, u := range all {
		found.addURL(u.Name, u.URL)
	}
	for _, u := range all {
		for _, name := range u.URLVariables() {
			for _, source := range sources {
				found.addURL(u.Name, source[name])
			}
		}
	}
	return found
}

// addURL adds the host of a base URL, unless its calls cannot be intercepted. The host may have other services outside of the URL.
func (s *Sites) addURL(upstream, baseURL string) {
	u, ok := Interceptable(baseURL)
	if !ok {
		return
	}
	host, port := CanonicalHost(u.Hostname()), cmp.Or(u.Port(), HTTPSPort)
	for _, p := range providers.All {
		if slices.Contains(p.Hosts, host) && len(p.APIPaths)+len(p.FreePaths) > 0 {
			*s = append(*s, Site{upstream: upstream, Host: host, port: port, isAPI: p.IsAPI})
			return
		}
	}
	base := strings.TrimSuffix(strings.TrimRight(u.Path, "/"), "/v1")
	isAPI := func(path string) bool { return strings.HasPrefix(path, base+"/") }
	*s = append(*s, Site{upstream: upstream, Host: host, port: port, isAPI: isAPI})
}

// Interceptable parses a base URL, and reports whether clients send its calls to an HTTPS proxy, and a certificate can name its host.
func Interceptable(baseURL string) (*url.URL, bool) {
	u, err := url.Parse(baseURL)
	if err != nil || u.Scheme != "https" {
		return nil, false
	}
	host := CanonicalHost(u.Hostname())
	if ip, err := netip.ParseAddr(host); err == nil {
		return u, !ip.IsLoopback() && ip.Zone() == ""
	}
	const hostCharacters = "abcdefghijklmnopqrstuvwxyz0123456789-_."
	hasEmptyLabel := slices.Contains(strings.Split(host, "."), "")
	return u, host != "localhost" && !hasEmptyLabel && strings.Trim(host, hostCharacters) == ""
}

// CanonicalHost returns the spelling in which host names are compared.
func CanonicalHost(host string) string { return strings.TrimSuffix(strings.ToLower(host), ".") }

// At returns the sites with an address. A gateway may serve several providers.
func (s Sites) At(host, port string) Sites {
	return slices.DeleteFunc(slices.Clone(s), func(candidate Site) bool { return !candidate.has(host, port) })
}

// Route returns the upstream for a path at one address, and whether the path is part of its API.
func (s Sites) Route(path string) (upstream string, isAPI bool) {
	for _, candidate := range s {
		if candidate.isAPI(path) {
			return candidate.upstream, true
		}
	}
	return s[0].upstream, false
}

// bypassedBy reports whether a client may take an entry of NO_PROXY for the host of a site. Clients differ, so the test is wide.
func (s Sites) bypassedBy(entry string) bool {
	if network, err := netip.ParsePrefix(entry); err == nil {
		return slices.ContainsFunc(s, func(candidate Site) bool {
			ip, err := netip.ParseAddr(candidate.Host)
			return err == nil && network.Contains(ip)
		})
	}
	suffix := strings.TrimLeft(entry, "*.")
	if _, err := netip.ParseAddr(suffix); err != nil {
		suffix, _, _ = strings.Cut(suffix, ":")
	}
	suffix = CanonicalHost(suffix)
	return slices.ContainsFunc(s, func(candidate Site) bool {
		mayContain := candidate.Host != candidate.Domain() && strings.HasSuffix(suffix, "."+candidate.Domain())
		return mayContain || strings.HasSuffix(candidate.Host, suffix)
	})
}

// ChatGPTHost serves Codex with a ChatGPT login.
const ChatGPTHost = "chatgpt.com"
