package adapter

import (
	"maps"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
)

// The values of Options.BaseURLs.
const (
	RealURLs  = "real"
	ClawdURLs = "clawd"
)

// Options are the user's choices that decide how a program starts. See launch.Request.
type Options struct {
	Models               []string
	BaseURLs             string
	NoIntercept, HasPlan bool
	NoDisplay, WrapUp    bool
	NoPreload            bool
}

// run is what an adapter knows of the run of its program.
type run struct {
	Options
	wiring *wiring.Wiring
}

// Wire finds the providers of a program in its environment and in its settings.
func (p *Program) Wire(o Options) (*wiring.Wiring, error) {
	p.adapter.inspect(p)
	own := maps.Clone(p.Env)
	for name := range p.variables {
		if slices.Contains(wiring.ProxyVariables, strings.ToUpper(name)) {
			own.SetBothCases(strings.ToUpper(name), p.variables.EitherCase(strings.ToUpper(name)))
		} else {
			own[name] = p.variables[name]
		}
	}
	var dotenvs []environ.Variables
	if !o.NoIntercept {
		dotenvs = environ.ReadDotenvs(p.dir, p.home(), own)
		for _, file := range environ.ReadProjectDotenvs(p.dir, p.home(), own) {
			wiring.DropDefaultURLs(file)
			dotenvs = append(dotenvs, file)
		}
	}
	w, err := wiring.New(own, dotenvs, o.Models, !o.NoIntercept)
	if err != nil {
		return nil, err
	}
	p.chooseBaseURLs(w, o.BaseURLs)
	if !w.Intercepts() {
		return w, nil
	}
	// An agent copies its variables into lasting files, where a stand-in fails without clawd.
	w.KeepsKeys = p.isAgent && o.BaseURLs == ""
	p.choosePreloads(w, o)
	for _, g := range p.gateways {
		w.AddGateway(g)
	}
	if o.HasPlan {
		w.MeterChatGPT()
	}
	return w, nil
}

func (p *Program) chooseBaseURLs(w *wiring.Wiring, choice string) {
	urls := wiring.ClawdURLs
	switch {
	case choice == RealURLs:
		urls = wiring.RealURLs
	case choice == "" && p.isAgent:
		urls = wiring.OwnURLs
	}
	w.Adapt(p.Name, p.reactsTo, urls)
}

// Prepare completes the arguments and the variables of the program, once the run listens.
func (p *Program) Prepare(w *wiring.Wiring, o Options) error {
	return p.complete(&run{o, w}, w.Environment())
}

// PrepareNested replaces Wire and Prepare for a program that descends from the program outer.
func (p *Program) PrepareNested(w *wiring.Wiring, o Options, outer *Program) error {
	p.adapter.inspect(p)
	p.chooseBaseURLs(w, o.BaseURLs)
	return p.complete(&run{o, w}, p.nestedEnvironment(w, outer))
}

// complete sets the command line and the variables of the program.
func (p *Program) complete(r *run, env environ.Variables) error {
	p.Env = env
	if p.isAgent && len(p.options()) == 1 && p.has("--version", "--help", "-h") {
		return nil
	}
	if !r.wiring.IsNested { // The outer run has warned.
		p.warnOfUncountedChildren(r)
	}
	err := p.adapter.prepare(p, r)
	for _, g := range p.gateways {
		if !r.wiring.Meters(g.URL) && !strings.Contains(g.URL, r.wiring.Addr) {
			p.warn("%s sends calls to %s, which this run does not limit: %s", g.Source, wiring.HostOf(g.URL), r.wiring.RemedyFor(g))
		}
	}
	return err
}

// nestedEnvironment returns the variables of a nested run, with the changes that programs have made since the start of its parent.
func (p *Program) nestedEnvironment(w *wiring.Wiring, outer *Program) environ.Variables {
	before, now := outer.Env, p.Env
	env := w.Environment()
	for name := range before {
		if _, kept := now[name]; !kept {
			delete(env, name)
		}
	}
	changed := maps.Clone(now)
	maps.DeleteFunc(changed, func(name, value string) bool {
		old, existed := before[name]
		return existed && old == value
	})
	maps.Copy(env, changed)
	w.Connect(env)
	maps.Copy(changed, p.variables)
	for _, u := range w.Upstreams {
		for _, name := range u.URLVariables() {
			if url := changed[name]; url != "" && !u.Local {
				p.addGateway(u.Name, url, name)
			}
		}
	}
	return env
}
