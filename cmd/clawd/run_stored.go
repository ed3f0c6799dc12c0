package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/openclaw/clawd/internal/cli/launch"
	"github.com/openclaw/clawd/internal/cli/launch/adapter"
	"github.com/openclaw/clawd/internal/cli/launch/runstate"
	"github.com/openclaw/clawd/internal/cli/launch/shim"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/internal/format/shell"
)

// storedFlags returns the flags that clawd cap has stored for each run of an agent.
func storedFlags(agent string) []string {
	return append(runstate.Shelf().Flags(agent), flagsOfOldShim(agent)...)
}

func flagsOfOldShim(agent string) []string {
	l, err := shim.Load(runstate.Beside(runstate.ShimsSuffix), agent)
	if err != nil { // clawd cap reports the damaged record.
		return nil
	}
	return l.OldFlags
}

// completeWithStored is complete, with the agent's stored flags for those that are not given.
func (f *runFlags) completeWithStored(set *pflag.FlagSet, r *launch.Request) error {
	if len(r.Args) == 0 {
		return f.complete(r)
	}
	program, _ := adapter.ProgramName(r.Args)
	agent := cmp.Or(r.Agent, adapter.CommandOf(program))
	given := map[string]bool{}
	set.Visit(func(flag *pflag.Flag) { given[flag.Name] = true })
	var perRun []terms.Budget
	for _, flag := range storedFlags(agent) {
		name, value, hasValue := strings.Cut(strings.TrimPrefix(flag, "--"), "=")
		var err error
		switch {
		case name == "budget":
			perRun, err = terms.ParseBudgets([]string{value})
		case given[name]:
		case hasValue:
			err = set.Set(name, value)
		default:
			err = set.Set(name, "true")
		}
		if err != nil {
			return fmt.Errorf("a stored flag of %s is invalid: %w: run clawd cap --undo %[1]s, and cap it again", shell.Quote(agent), err)
		}
	}
	if err := f.complete(r); err != nil {
		return err
	}
	if len(perRun) > 0 {
		r.Budgets = withBudgetPerRun(r.Budgets, perRun[0])
	}
	r.Budgets = slices.DeleteFunc(r.Budgets, func(b terms.Budget) bool { return b.Removed && !b.OutlastsRun() })
	return nil
}

// withBudgetPerRun adds a stored budget unless one is given. Inside a run, a flag can only lower it.
func withBudgetPerRun(given []terms.Budget, stored terms.Budget) []terms.Budget {
	at := slices.IndexFunc(given, func(b terms.Budget) bool { return !b.OutlastsRun() })
	if at < 0 {
		return append(given, stored)
	}
	raises := given[at].Removed || given[at].Amount > stored.Amount
	if raises && launch.InsideRun() {
		given[at] = stored
	}
	return given
}

// flagsToStore returns the flags of clawd cap that are neither a lasting budget nor the plan.
func flagsToStore(set *pflag.FlagSet, budgets []terms.Budget) (flags []string) {
	for _, b := range budgets {
		if !b.OutlastsRun() {
			flags = append(flags, "--budget="+b.Amount.String()+"/"+b.Period)
		}
	}
	shared := pflag.NewFlagSet("", pflag.ContinueOnError)
	new(runFlags).registerTerms(shared, new(launch.Request))
	shared.VisitAll(func(unset *pflag.Flag) {
		name := unset.Name
		value := set.Lookup(name).Value.String()
		switch {
		case name == "budget", name == "plan", value == unset.DefValue:
		case unset.Value.Type() == "bool":
			flags = append(flags, "--"+name)
		case unset.Value.Type() == "stringSlice": // The text is a line of CSV in brackets.
			flags = append(flags, "--"+name+"="+value[1:len(value)-1])
		default:
			flags = append(flags, "--"+name+"="+value)
		}
	})
	return flags
}
