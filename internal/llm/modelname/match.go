// Package modelname has the one rule for the names of models and providers that prices, limits and statements share. The full
// name of a model is PROVIDER/MODEL, where the provider is the company that serves the call.
//
// All functions are pure, and safe for concurrent use.
package modelname

import (
	"strings"

	"github.com/openclaw/clawd/internal/format/glob"
)

// Matches reports whether one of the patterns selects a model.
//
//   - A pattern such as gpt-5* selects the model at every provider.
//   - A pattern such as openai/* or azure/gpt-4o selects the calls through that provider, and the names that contain it.
//
// provider is the name or the host of the upstream. If it is "", as for a line of a statement, the prefix of the model names the
// provider, or else its maker does. The letter case and the class of a price after '#' do not matter, so that another spelling of
// a model does not escape its limit.
func Matches(patterns []string, provider, model string) bool {
	model, _, _ = strings.Cut(strings.ToLower(model), "#")
	model, _, _ = strings.Cut(model, " (estimated") // see rating.Estimate
	if model == "" {
		return false
	}
	for _, pattern := range patterns {
		pattern = strings.ToLower(pattern)
		if matchesTail(pattern, model) {
			return true
		}
		wanted, rest, qualified := strings.Cut(pattern, "/")
		if qualified && glob.Match(Provider(wanted), providerOfCall(provider, model)) && matchesTail(rest, model) {
			return true
		}
	}
	return false
}

// matchesTail reports whether a pattern matches a name, or what follows one of its slashes.
func matchesTail(pattern, name string) bool {
	for more := true; more; _, name, more = strings.Cut(name, "/") {
		if glob.Match(pattern, name) {
			return true
		}
	}
	return false
}

func providerOfCall(provider, model string) string {
	if provider != "" {
		return Provider(provider)
	}
	prefix, _, qualified := strings.Cut(model, "/")
	if qualified && prefix != "models" {
		return Provider(prefix)
	}
	return Maker(model)
}
