package wiring

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/llm/providers"
)

// Unguarded are the real credentials with which a client that ignores the proxy reaches a provider.
type Unguarded struct {
	InEnvironment, InDotenv []string // variables
	InHome                  []string // files
}

// Unguarded returns the credentials of the providers for which no base URL in env leads to the sidecar.
func (w *Wiring) Unguarded(env environ.Variables, home string) (found Unguarded) {
	for _, u := range w.Upstreams {
		if w.guards(env, u) {
			continue
		}
		var cloud providers.Provider
		if p := providers.Named(u.Name); p != nil {
			cloud = *p
		}
		if w.KeepsKeys {
			found.InEnvironment = appendName(found.InEnvironment, w.Own.First(u.KeyVariables))
		}
		found.InEnvironment = appendName(found.InEnvironment, env.First(cloud.CloudCredentials))
		for _, file := range w.dotenvs {
			if name := file.First(slices.Concat(u.KeyVariables, cloud.CloudCredentials)); w.Own[name] == "" {
				found.InDotenv = appendName(found.InDotenv, name)
			}
		}
		found.InHome = appendName(found.InHome, firstFile(home, cloud.CloudLogins))
	}
	return found
}

func (w *Wiring) guards(env environ.Variables, u *Upstream) bool {
	leadsToRun := func(name string) bool { return strings.Contains(env[name], w.Addr) }
	if u.Name == Bedrock {
		return leadsToRun(AWSEndpointVariable) // The SDKs of AWS read no other variable.
	}
	return slices.ContainsFunc(u.URLVariables(), leadsToRun)
}

func appendName(names []string, name string) []string {
	if name == "" || slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}

func firstFile(dir string, names []string) string {
	for _, name := range names {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return name
		}
	}
	return ""
}
