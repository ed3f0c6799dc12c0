package main

import (
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagColumn is the column of the descriptions of flags.
const flagColumn = 30

// printUsage replaces cobra's usage text, so that the descriptions of flags fit the terminal. It is no template, because
// templates keep the linker from removing unused methods.
func printUsage(cmd *cobra.Command) error {
	var sections []string
	add := func(title, body string) {
		if body != "" {
			sections = append(sections, title+"\n"+strings.TrimRight(body, " \n"))
		}
	}
	forms := ""
	if cmd.Runnable() {
		forms += "  " + cmd.UseLine() + "\n"
	}
	if cmd.HasAvailableSubCommands() {
		forms += "  " + cmd.CommandPath() + " [command]\n"
	}
	add("Usage:", forms)
	if len(cmd.Aliases) > 0 {
		add("Aliases:", "  "+cmd.NameAndAliases())
	}
	add("Examples:", cmd.Example)
	ungrouped := "Available Commands:"
	for _, group := range cmd.Groups() {
		add(group.Title, commandHelp(cmd, group.ID))
		ungrouped = "Additional Commands:"
	}
	add(ungrouped, commandHelp(cmd, ""))
	for _, section := range flagSections(cmd) {
		add(section.title+":", flagHelp(section.flags))
	}
	if cmd.HasAvailableSubCommands() {
		sections = append(sections, fmt.Sprintf(`Use "%s [command] --help" for more information about a command.`, cmd.CommandPath()))
	}
	_, err := fmt.Fprintln(cmd.OutOrStderr(), strings.Join(sections, "\n\n"))
	return err
}

// commandHelp lists the subcommands of a group with their descriptions.
func commandHelp(cmd *cobra.Command, group string) string {
	var b strings.Builder
	for _, sub := range cmd.Commands() {
		if sub.GroupID == group && (sub.IsAvailableCommand() || sub.Name() == "help") {
			fmt.Fprintf(&b, "  %-*s %s\n", sub.NamePadding(), sub.Name(), sub.Short)
		}
	}
	return b.String()
}

// flagHelp lists flags with their descriptions.
func flagHelp(flags []*pflag.Flag) string {
	width := terminalWidth(os.Stdout) - flagColumn
	var b strings.Builder
	for _, f := range flags {
		value, usage := describeFlag(f)
		name := "      --" + f.Name
		if f.Shorthand != "" {
			name = "  -" + f.Shorthand + ", --" + f.Name
		}
		if value != "" {
			name += " " + value
		}
		fmt.Fprintf(&b, "%-*s", flagColumn-1, name)
		if len(name) > flagColumn-2 {
			b.WriteString("\n" + strings.Repeat(" ", flagColumn-1))
		}
		b.WriteString(" " + strings.Join(wrap(usage, width), "\n"+strings.Repeat(" ", flagColumn)) + "\n")
	}
	return b.String()
}

// describeFlag returns the placeholder for the value of a flag, and its description with the
// default.
func describeFlag(f *pflag.Flag) (value, usage string) {
	value, usage = pflag.UnquoteUsage(f)
	if f.NoOptDefVal != "" {
		value = ""
	}
	def := f.DefValue
	if d, err := time.ParseDuration(def); err == nil {
		def = durationText(d.Milliseconds())
	}
	switch def {
	case "", "false", "[]", "0":
		return value, usage
	}
	return value, usage + " (default " + def + ")"
}
