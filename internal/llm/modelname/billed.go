package modelname

import "strings"

// ProviderOfModel returns the provider of a name under which usage was billed: its prefix, or else its maker, or "". Matches has the same
// rule for a call without a provider.
func ProviderOfModel(model string) string {
	model, _, _ = strings.Cut(strings.ToLower(model), "#")
	return providerOfCall("", model)
}
