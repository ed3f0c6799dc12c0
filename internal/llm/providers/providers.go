// Package providers is the one table of the providers of models: their names, hosts, keys and
// dialects. Prices, the sidecar and `clawd run` all read it, and nobody changes it.
package providers

import (
	"cmp"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/format/glob"
)

// Provider is a company or a program that serves models. In its patterns, * stands for any text.
type Provider struct {
	// Name is the name of the provider's upstream. PricedAs is its name in the price list, if that
	// differs. Aliases are other usual names.
	Name, PricedAs string
	Aliases        []string
	// Models are the beginnings of the names of the models that the provider makes.
	Models []string

	// URL is where the sidecar sends calls, or "" if each customer has another URL. {region} stands
	// for a region of AWS.
	URL string
	// Local reports that the provider runs on the user's machine, and costs no money.
	Local bool
	// Domains belong to the provider as a whole. Hosts are patterns for further hosts of its API.
	// A run intercepts both. OtherHosts only select the provider's prices.
	Domains, Hosts, OtherHosts []string
	// SharesHosts reports that most calls to Hosts are for other services, which interception could
	// break. A run intercepts them only for a user who has one of Keys.
	SharesHosts bool
	// APIPaths are patterns for the paths at which an unknown route may cost money. Default: all.
	// FreePaths are the exceptions, such as logins and telemetry.
	APIPaths, FreePaths []string

	// Keys are the variables in which clients look for the key, in the order of precedence. Only
	// agents read AgentKeys.
	Keys, AgentKeys []string
	// CloudCredentials are variables, and CloudLogins files in the home directory, that open the
	// provider's whole cloud. A run cannot hide them, because programs need them for other services.
	CloudCredentials, CloudLogins []string
	// BaseURLs are the variables that a run sets, each with the path that follows URL. A run also
	// reads NAME_BASE_URL, NAME_API_BASE and URLVariables.
	BaseURLs     map[string]string
	URLVariables []string
	// Opencode is the provider's name in opencode, followed by the path of its base URL there.
	Opencode string

	Dialect Dialect
}

// Dialect lists how a provider differs from others with the same interface.
type Dialect struct {
	KeyHeader        string // has the key on routes that several interfaces share; "" = Authorization
	AlwaysV1         bool   // all paths start with /v1
	RejectsMaxTokens bool   // newer models need max_completion_tokens
	NoStreamOptions  bool   // may reject stream_options, and reports the usage of a stream unasked
	RepeatsVersion   bool   // only newer clients add the version to their base URL
}

// PriceName returns the name of the provider in the price list.
func (p *Provider) PriceName() string { return cmp.Or(p.PricedAs, p.Name) }

// IsAPI reports whether an unknown route with a path may cost money.
func (p *Provider) IsAPI(path string) bool {
	return (p.APIPaths == nil || matchesAny(p.APIPaths, path)) && !matchesAny(p.FreePaths, path)
}

func matchesAny(patterns []string, text string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return glob.Match(pattern, text) })
}

var byName = indexNames()

func indexNames() map[string]*Provider {
	index := map[string]*Provider{}
	for _, p := range All {
		for _, name := range append(list{p.Name, p.PriceName()}, p.Aliases...) {
			index[name] = p
		}
	}
	return index
}

// Named returns the provider that has a name or an alias, or nil.
func Named(name string) *Provider { return byName[name] }

// OfHost returns the provider that has a host in lower case, or nil.
func OfHost(host string) *Provider {
	if !strings.Contains(host, ".") {
		return nil
	}
	hasHost := func(domain string) bool {
		rest, found := strings.CutSuffix(host, domain)
		return found && (rest == "" || strings.HasSuffix(rest, "."))
	}
	for _, p := range All {
		if slices.ContainsFunc(p.Domains, hasHost) || matchesAny(p.Hosts, host) || matchesAny(p.OtherHosts, host) {
			return p
		}
	}
	return nil
}

// OfModel returns the maker of a model in lower case, or nil. The longest beginning decides.
func OfModel(model string) (maker *Provider) {
	longest := 0
	for _, p := range All {
		for _, prefix := range p.Models {
			if len(prefix) > longest && strings.HasPrefix(model, prefix) {
				maker = p
				longest = len(prefix)
			}
		}
	}
	return maker
}
