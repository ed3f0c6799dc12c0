package main

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const (
	howToRun       = "cap a program with 'clawd run --budget 5/day -- PROGRAM'"
	howToSetBudget = "set the budget of a program with 'clawd cap PROGRAM --budget 5/day', " +
		"and of a team or a member with 'clawd team set NAME --budget 5/day'"
	howToSetRate   = "set a limit with 'clawd policy set NAME --capacity 5 --refill 5/1m'"
	howToReserve   = "'clawd hold' opens, settles and lists reservations"
	howToAssign    = "a plan is a policy: give it to a customer with 'clawd agents assign AGENT POLICY'"
	howToSeeUsage  = "'clawd usage' shows what agents have spent"
	howToSeeAgent  = "'clawd explain AGENT' shows the limits of an agent, and what it has left"
	howToOpenUI    = "each node serves the console at /ui/, by default at " + defaultAddr + "/ui/"
	shellAteAmount = "write the amount without $, because a shell expands $5 to nothing, and $100 to 00"
)

// remedies answer commands and flags that people expect, and whose nearest spelling would mislead.
var remedies = map[string]string{
	"clawd budget set":          howToSetBudget,
	"clawd budget create":       howToSetBudget,
	"clawd budget add":          "add to a budget with 'clawd budget top-up AGENT AMOUNT'",
	"clawd policy set --budget": howToSetBudget,
	"clawd --budget":            howToRun,
	"clawd reserve":             howToReserve,
	"clawd reservation":         howToReserve,
	"clawd reservations":        howToReserve,
	"clawd assign":              howToAssign,
	"clawd plans":               howToAssign,
	"clawd policy assign":       howToAssign,
	"clawd limit":               howToSetRate,
	"clawd spend":               howToSeeUsage,
	"clawd spent":               howToSeeUsage,
	"clawd usage --agent":       "name the agent without a flag, as in 'clawd usage bot'",
	"clawd usage --today":       "use --from today",
	"clawd get":                 "did you mean 'clawd kv get'?",
	"clawd set":                 "did you mean 'clawd kv put'?",
	"clawd start":               "start a node with 'clawd serve', or " + howToRun,
	"clawd uncap":               "did you mean 'clawd cap --undo PROGRAM'?",
	"clawd agents show":         howToSeeAgent,
	"clawd agents get":          howToSeeAgent,
	"clawd ui":                  howToOpenUI,
	"clawd console":             howToOpenUI,
	"clawd dashboard":           howToOpenUI,
	"clawd block":               "block an agent with 'clawd agents stop AGENT'",
	"clawd logs":                "a node logs to its standard error; 'clawd audit' shows who has changed what",
}

// flagSynonyms has what clawd calls the flags of other programs, some with a value as an example.
var flagSynonyms = map[string][]string{
	"url":    {"addr"},
	"host":   {"addr", "http-addr 127.0.0.1:9000"},
	"port":   {"addr localhost:9000", "http-addr 127.0.0.1:9000"},
	"json":   {"output json"},
	"format": {"output"},
	"rate":   {"refill 5/1m"},
	"limit":  {"budget 5/day"},
	"since":  {"from"},
	"until":  {"to"},
}

// unknownCommand returns the error for a word that is no subcommand of cmd.
func unknownCommand(cmd *cobra.Command, word string) error {
	err := usagef("%s has no command %q", cmd.CommandPath(), word)
	if remedy, known := remedies[cmd.CommandPath()+" "+word]; known {
		return withHint(err, "%s", remedy)
	}
	var deeper []string
	eachCommand(cmd, func(sub *cobra.Command) {
		if sub != cmd && sub.Name() == word {
			deeper = append(deeper, sub.CommandPath())
		}
	})
	if len(deeper) > 0 {
		return withHint(err, "did you mean '%s'?", strings.Join(deeper, "' or '"))
	}
	if near := suggestion(cmd, word); near != "" {
		return withHint(err, "did you mean '%s %s'?", cmd.CommandPath(), near)
	}
	if _, missing := exec.LookPath(word); missing == nil && !cmd.HasParent() {
		return withHint(err, "%s", strings.Replace(howToRun, "PROGRAM", word, 1))
	}
	if !cmd.HasParent() {
		return withHint(err, "'clawd help all' lists the commands")
	}
	return err
}

// flagMistake adds a remedy to an error of the flag parser.
func flagMistake(cmd *cobra.Command, err error) error {
	unknown, isUnknown := errors.AsType[*pflag.NotExistError](err)
	err = usageError{err}
	if !isUnknown {
		return err
	}
	if words := cmd.Flags().Args(); len(words) > 0 && cmd.HasSubCommands() && cmd.DisableFlagsInUseLine {
		return unknownCommand(cmd, words[0]) // The flag belongs to a command that does not exist.
	}
	name := unknown.GetSpecifiedName()
	if letters := unknown.GetSpecifiedShortnames(); letters != "" {
		name = letters
	}
	if remedy, known := remedies[cmd.CommandPath()+" --"+name]; known {
		return withHint(err, "%s", remedy)
	}
	if similar := similarFlags(cmd.Flags(), name); len(similar) > 0 && len(similar) <= 3 {
		return withHint(err, "did you mean --%s?", strings.Join(similar, " or --"))
	}
	return err
}

func similarFlags(flags *pflag.FlagSet, typed string) (similar []string) {
	spellings := []string{typed, typed + "s", strings.TrimSuffix(typed, "s")}
	for _, example := range slices.Concat(spellings, flagSynonyms[typed]) {
		if name, _, _ := strings.Cut(example, " "); flags.Lookup(name) != nil {
			return []string{example}
		}
	}
	flags.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && len(typed) > 1 && strings.Contains(f.Name, typed) {
			similar = append(similar, f.Name)
		}
	})
	return similar
}

// argumentMistake adds the first example of a command to an error about its arguments.
func argumentMistake(cmd *cobra.Command, args []string) error {
	err := usagef("%s takes %s, got %d argument(s)", cmd.CommandPath(), expected(cmd), len(args))
	if strings.HasSuffix(cmd.Use, " AMOUNT") && len(args) == 1 {
		return withHint(err, shellAteAmount)
	}
	if example, _, _ := strings.Cut(cmd.Example, "\n"); example != "" && !strings.HasSuffix(example, `\`) {
		return withHint(err, "for example: %s", strings.TrimSpace(example))
	}
	return err
}

// checkBudgets finds amounts whose beginning a shell has taken for a variable. A single 0 is a
// valid budget, but also what remains of $10, so it gets only a note.
func (c *cli) checkBudgets(cmd *cobra.Command) (err error) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if !strings.HasSuffix(f.Name, "budget") {
			return
		}
		budgets := f.Value.String()
		if list, isList := f.Value.(pflag.SliceValue); isList {
			budgets = strings.Join(list.GetSlice(), ",")
		}
		for budget := range strings.SplitSeq(budgets, ",") {
			budget = strings.TrimSpace(budget)
			switch {
			case strings.HasPrefix(budget, "00") || strings.HasPrefix(budget, "/"):
				err = fmt.Errorf("the budget %q needs an amount: %s", budget, shellAteAmount)
			case strings.HasPrefix(budget, "0/") && !cmd.Flags().Changed("plan"):
				fmt.Fprintf(c.stderr, "clawd: the budget %s allows no paid call; if you typed an amount such as $10, leave the $ out\n",
					printable(budget))
			}
		}
	})
	return err
}

// noteLateFlags warns of terms that follow the name of the program, where clawd run passes them on.
func (c *cli) noteLateFlags(cmd *cobra.Command, args []string) {
	isBudget := func(arg string) bool { return arg == "--budget" || strings.HasPrefix(arg, "--budget=") }
	if cmd.ArgsLenAtDash() < 0 && slices.ContainsFunc(args, isBudget) {
		fmt.Fprintf(c.stderr, "clawd: --budget follows the program, so the program gets the flag: %s\n", howToRun)
	}
}

// programMistake returns the remedy for a name that is no program, or "".
func programMistake(name string) string {
	switch {
	case strings.Contains(name, "="):
		return "set variables in front of clawd, as in 'NAME=VALUE clawd run -- PROGRAM'"
	case strings.Contains(name, " "):
		return "leave out the quotes around the program and its arguments"
	case strings.IndexAny(name, "0123456789") == 0:
		return howToRun
	}
	return ""
}

// notAgents answer the words that people put after clawd usage, where they name an agent.
var notAgents = map[string]string{
	"list":      "clawd usage lists all agents",
	"show":      "clawd usage lists all agents",
	"today":     "for the day, use clawd usage --from today",
	"yesterday": "for the day, use clawd usage --from yesterday --to yesterday",
	"week":      "choose the days with --from and --to",
	"month":     "clawd usage shows this month",
}
