package launch

import (
	"cmp"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
)

// The variables that a run adds to those of the providers.
const (
	sessionVariable = "CLAWD_RUN_SESSION"
	keyVariable     = "CLAWD_RUN_KEY"
	urlVariable     = "CLAWD_RUN_URL"
	bundleVariable  = "CLAWD_RUN_CA_FILE"
)

// awsEndpointVariable is the base URL of Bedrock for the SDKs of AWS.
const awsEndpointVariable = "AWS_ENDPOINT_URL_BEDROCK_RUNTIME"

// environment has variables by name. An empty variable counts as unset.
type environment map[string]string

func parseEnvironment(entries []string) environment {
	env := make(environment, len(entries))
	for _, entry := range entries {
		name, value, found := strings.Cut(entry, "=")
		if runtime.GOOS == "windows" { // Names are equal in all cases there.
			name = strings.ToUpper(name)
		}
		if found && name != "" {
			env[name] = value
		}
	}
	return env
}

func (e environment) entries() []string {
	entries := make([]string, 0, len(e))
	for _, name := range slices.Sorted(maps.Keys(e)) {
		entries = append(entries, name+"="+e[name])
	}
	return entries
}

// first returns the first of the names whose variable is set, or "".
func (e environment) first(names []string) string {
	if at := slices.IndexFunc(names, func(name string) bool { return e[name] != "" }); at >= 0 {
		return names[at]
	}
	return ""
}

// eitherCase returns a variable for proxies, which clients read in small or in capital letters.
func (e environment) eitherCase(name string) string {
	return cmp.Or(e[strings.ToLower(name)], e[name])
}

func (e environment) setBothCases(name, value string) {
	e[name] = value
	e[strings.ToLower(name)] = value
}

// prepend puts directories first in a variable such as PATH. It adds no empty entry, which would mean the working directory.
func (e environment) prepend(name, dirs string) {
	if e[name] != "" {
		dirs += string(os.PathListSeparator)
	}
	e[name] = dirs + e[name]
}

// proxyVariables decide which proxy a client uses for a provider.
var proxyVariables = []string{"HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY", "NO_PROXY"}

// proxyVariableIn returns the name of a variable that can take calls away from the proxy of a run, or "".
func proxyVariableIn(e environment) string {
	return e.first([]string{"HTTPS_PROXY", "https_proxy"})
}

// isConnectionVariable reports whether a variable is one with which a run leads clients to its proxy.
func isConnectionVariable(name string) bool {
	return slices.Contains(slices.Concat(proxyVariables, bundleVariables, extraVariables, []string{nodeOptions}), strings.ToUpper(name))
}

// variablesOf returns the variables in a block of settings.
func variablesOf(block tree) environment {
	env := environment{}
	for name, value := range block {
		if text, ok := value.(string); ok {
			env[name] = text
		}
	}
	return env
}
