package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/openclaw/clawd/test/marked"
)

func TestTheReferenceHasAllCommandsAndSettings(t *testing.T) {
	for _, name := range otherEnv { // their values are the defaults of flags
		t.Setenv("CLAWD_"+strings.ToUpper(name), "")
		t.Setenv("OPENCLAW_"+strings.ToUpper(name), "")
	}
	c := newCLI(nil, io.Discard, io.Discard)
	sync := marked.Check
	if *update {
		sync = marked.Rewrite
	}
	for name, part := range map[string]string{"commands": commandReference(c), "settings": settingReference(c)} {
		if err := sync("../../docs/reference/"+name+".md", name, part); err != nil {
			t.Errorf("%v: run make reference", err)
		}
	}
}

func settingReference(c *cli) string {
	var b strings.Builder
	b.WriteString("| Setting | Value | Meaning |\n|---|---|---|\n")
	c.serveCommand().Flags().VisitAll(func(f *pflag.Flag) {
		if slices.Contains([]string{"hot-agents", "cache-size", "heap-headroom", "max-held-bytes"}, f.Name) {
			f.DefValue = "depends on the memory limit" // so that the page is the same on every machine
		}
		if !f.Hidden && f.Name != "config" {
			value, usage := describeFlag(f)
			fmt.Fprintf(&b, "| `%s` | %s | %s |\n", configKey(f.Name), cmp.Or(value, "true or false"), escapeMarkdown(usage))
		}
	})
	return b.String()
}

// commandReference describes the flags that most commands share once, and then each command.
func commandReference(c *cli) string {
	shared := c.nodeCommand(&cobra.Command{}).Flags()
	root := c.root()
	var b strings.Builder
	b.WriteString("| Command | Purpose |\n|---|---|\n")
	for _, cmd := range listed(root) {
		fmt.Fprintf(&b, "| [`%s`](#%s) | %s |\n", cmd.Name(), pageName(cmd), escapeMarkdown(cmd.Short))
	}
	b.WriteString("\nExit codes: 0 success, 1 error, 2 wrong usage or configuration, 3 denied.\n\n## Shared flags\n")
	frequent := frequentFlags(root)
	b.WriteString(flagTable(frequent, func(f *pflag.Flag) bool { return !hasFlag(shared, f) }))
	b.WriteString("\n### Flags of commands that call a node\n")
	b.WriteString(flagTable(shared, func(*pflag.Flag) bool { return true }))
	var describe func(cmd *cobra.Command, heading string)
	describe = func(cmd *cobra.Command, heading string) {
		fmt.Fprintf(&b, "\n%s %s\n", heading, cmd.CommandPath())
		if text := strings.TrimSpace(cmd.Long); text != "" {
			fmt.Fprintf(&b, "\n```text\n%s\n```\n", text)
		} else {
			fmt.Fprintf(&b, "\n%s.\n", escapeMarkdown(cmd.Short))
		}
		if !cmd.HasAvailableSubCommands() || cmd.HasAvailableFlags() {
			fmt.Fprintf(&b, "\nUsage: `%s`\n", cmd.UseLine())
		}
		if cmd.Example != "" {
			fmt.Fprintf(&b, "\n```text\n%s\n```\n", cmd.Example)
		}
		if cmd.CommandPath() == "clawd serve" || cmd.CommandPath() == "clawd config check" {
			b.WriteString("\nIts flags are `--config FILE` and the [settings](settings.md).\n")
			return
		}
		var names []string
		callsNode := cmd.Flags().Lookup("addr") != nil && cmd.Flags().Lookup("timeout") != nil
		if callsNode {
			names = append(names, "[connection](#flags-of-commands-that-call-a-node)")
		}
		b.WriteString(flagTable(cmd.Flags(), func(f *pflag.Flag) bool {
			switch {
			case callsNode && hasFlag(shared, f):
				return false
			case hasFlag(frequent, f) || hasFlag(shared, f):
				names = append(names, "`--"+f.Name+"`")
				return false
			}
			return true
		}))
		if len(names) > 0 {
			fmt.Fprintf(&b, "\n[Shared flags](#shared-flags): %s.\n", strings.Join(names, ", "))
		}
		for _, sub := range listed(cmd) {
			describe(sub, "###")
		}
	}
	for _, cmd := range listed(root) {
		describe(cmd, "##")
	}
	return b.String()
}

// frequentFlags returns the flags that at least four commands have with one meaning.
func frequentFlags(root *cobra.Command) *pflag.FlagSet {
	frequent := pflag.NewFlagSet("", pflag.PanicOnError)
	uses := make(map[[3]string]int)
	eachCommand(root, func(cmd *cobra.Command) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			meaning := [3]string{f.Name, f.Usage, f.DefValue}
			uses[meaning]++
			if uses[meaning] == 4 && frequent.Lookup(f.Name) == nil {
				frequent.AddFlag(f)
			}
		})
	})
	return frequent
}

func hasFlag(set *pflag.FlagSet, f *pflag.Flag) bool {
	same := set.Lookup(f.Name)
	return same != nil && same.Usage == f.Usage && same.DefValue == f.DefValue
}

// flagTable lists the selected flags, or nothing if there are none.
func flagTable(flags *pflag.FlagSet, selected func(*pflag.Flag) bool) string {
	var rows strings.Builder
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || !selected(f) {
			return
		}
		value, usage := describeFlag(f)
		name := strings.TrimSpace("--" + f.Name + " " + value)
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		fmt.Fprintf(&rows, "| `%s` | %s |\n", strings.ReplaceAll(name, "|", `\|`), escapeMarkdown(usage))
	})
	if rows.Len() == 0 {
		return ""
	}
	return "\n| Flag | Meaning |\n|---|---|\n" + rows.String()
}

// escapeMarkdown escapes the characters of a help text that Markdown would interpret.
var escapeMarkdown = strings.NewReplacer("|", `\|`, "*", `\*`, "<", "&lt;", "[", `\[`).Replace
