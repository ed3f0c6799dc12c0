package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// firstCommands are the commands of the first screen, in the order in which a newcomer needs them.
var firstCommands = []string{
	"serve", "policy", "consume", "explain", "reset", "agents", "run", "usage", "team", "kv", "key", "status",
}

// firstScreen is the help of clawd itself. With firstCommands, it fits a terminal of 80 by 24
// characters, and leaves a line for the prompt.
const firstScreen = `clawd limits the requests, tokens and money of agents. An agent is whatever
you limit: a customer, an IP address or an AI agent.

Usage: clawd COMMAND [flags]
%s
Examples:
  clawd policy set api --match 'user:*' --refill 100/min
  clawd run --budget 5/day -- claude

'clawd COMMAND --help' describes a command. 'clawd help all' lists all
commands, such as those for budgets, prices, backups, clusters and undo.
`

// allTopic is the argument of clawd help that lists all commands.
const allTopic = "all"

// setHelp makes the help of root its first screen, and moves its full help to 'clawd help all'.
func (c *cli) setHelp(root *cobra.Command) {
	fullHelp := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if cmd == root {
			printFirstScreen(cmd.OutOrStdout(), root)
			return
		}
		fullHelp(cmd, args)
	})
	root.SetHelpCommand(&cobra.Command{
		Use:               "help [COMMAND|all]",
		Short:             "Describe a command, or list all commands",
		ValidArgsFunction: completeHelpTopic,
		RunE: func(_ *cobra.Command, args []string) error {
			cmd, rest, err := root.Find(args)
			if err != nil {
				return usageError{err}
			}
			cmd.InitDefaultHelpFlag()
			switch {
			case len(rest) == 0 || !cmd.HasSubCommands():
				return cmd.Help()
			case cmd == root && rest[0] == allTopic:
				fullHelp(root, nil)
				return nil
			}
			return c.needsSubcommand(cmd, rest)
		},
	})
}

func printFirstScreen(w io.Writer, root *cobra.Command) {
	var commands strings.Builder
	for _, name := range firstCommands {
		cmd, _, err := root.Find([]string{name})
		must(err)
		fmt.Fprintf(&commands, "  %-8s %s\n", cmd.Name(), cmd.Short)
	}
	fmt.Fprintf(w, firstScreen, commands.String())
}

func completeHelpTopic(help *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	var topics []string
	if len(args) == 0 {
		topics = append(topics, cobra.CompletionWithDesc(allTopic, "List all commands"))
	}
	if cmd, rest, err := help.Root().Find(args); err == nil && len(rest) == 0 {
		for _, sub := range listed(cmd) {
			topics = append(topics, cobra.CompletionWithDesc(sub.Name(), sub.Short))
		}
	}
	return withPrefix(topics, typed), cobra.ShellCompDirectiveNoFileComp
}
