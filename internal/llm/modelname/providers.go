package modelname

import (
	"cmp"
	"strings"

	"github.com/openclaw/clawd/internal/llm/providers"
)

// Provider returns the usual name of the provider that has a name or a host. An unknown one keeps its name, in lower case.
func Provider(nameOrHost string) string {
	name := strings.ToLower(nameOrHost)
	return cmp.Or(nameOf(providers.Named(name)), ProviderOfHost(name), name)
}

// ProviderOfHost returns the provider that has a host, or "".
func ProviderOfHost(host string) string { return nameOf(providers.OfHost(host)) }

// Maker returns the provider that a name in lower case stands for if nothing else names one, or "".
func Maker(model string) string { return nameOf(providers.OfModel(model)) }

func nameOf(p *providers.Provider) string {
	if p == nil {
		return ""
	}
	return p.PriceName()
}
