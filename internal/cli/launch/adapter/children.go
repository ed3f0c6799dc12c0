package adapter

import (
	"fmt"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
)

func (p *Program) hint(format string, args ...any) {
	p.Hints = append(p.Hints, fmt.Sprintf(format, args...))
}

// choosePreloads decides whether the run loads its code into Python and Node.js. The variables for
// that hide a project's defaults. Counting comes first, except for Python in a project without any
// key: the providers' SDKs for Python use the proxy anyway, whereas fetch in Node.js does not.
func (p *Program) choosePreloads(w *wiring.Wiring, o Options) {
	if o.NoPreload {
		w.SparesPython = true
		w.SparesNode = true
		return
	}
	seemsToCallNoModel := p.isAgent && !w.HasProviderKey()
	for _, variable := range []string{wiring.PythonPath, wiring.NodeOptions} {
		file := environ.FileWithDefault(p.dir, variable)
		switch {
		case file == "" || w.Own[variable] != "":
		case variable == wiring.PythonPath && seemsToCallNoModel:
			w.SparesPython = true
			p.hint("%s has a default for %s, so clawd leaves that variable alone, and does not count "+
				"a Python client that ignores HTTPS_PROXY: to count it, export the variable", file, variable)
		default:
			p.hint("the default for %s in %s does not apply, because clawd sets that variable to count calls: "+
				"export the variable, or pass --no-preload", variable, file)
		}
	}
}

// warnOfUncountedChildren names the keys and the base URLs with which calls can bypass the run.
func (p *Program) warnOfUncountedChildren(r *run) {
	remedy := "make it use the proxy"
	if p.isAgent && r.BaseURLs != ClawdURLs {
		remedy += ", or pass --base-urls clawd"
	}
	name := func(place string, keys []string) {
		if len(keys) > 0 {
			p.hint("%s has %s, with which a client that ignores HTTPS_PROXY may spend without a limit: %s",
				place, strings.Join(keys, " and "), remedy)
		}
	}
	unguarded := r.wiring.Unguarded(p.Env, p.home())
	name("the environment", unguarded.InEnvironment)
	name("a .env file", unguarded.InDotenv)
	name("the home directory", unguarded.InHome)
	for _, variable := range r.wiring.UnreachableVariables() {
		p.warn("a .env file sets %s to plain HTTP or to this machine, so these calls are not limited: "+
			"export the variable before clawd run", variable)
	}
}
