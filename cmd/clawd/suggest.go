package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/internal/format/document"
)

// People run a suggested command without reading its help. So clawd suggests a command that changes
// something only if the typed word is clearly a slip in its name, and is no slip in a word with which
// people ask to see something. "clawd tenant get" is one letter away from "clawd tenant set".

// readingWords are the commands that change nothing, and other words with which people ask to see
// something. Any other command without subcommands counts as one that writes.
var readingWords = strings.Fields(`
	list ls get show top status peek explain usage audit watch export members assignments stopped balance
	check hash bundle healthcheck statusline replay cost version help completion
	info view describe inspect read cat print find search stats`)

// suggestFor are words for which the error message suggests a command. They do not run it,
// because the user may expect something else.
var suggestFor = map[string][]string{
	"put":    {"set", "write", "store"},
	"set":    {"create", "add", "update"},
	"del":    {"unset"},
	"forget": {"remove", "delete"},
}

// suggestion returns the subcommand of cmd that was probably meant, or "".
func suggestion(cmd *cobra.Command, typed string) string {
	typed = strings.ToLower(typed)
	nearestReading := tooFar
	for _, word := range readingWords {
		nearestReading = min(nearestReading, slips(typed, word))
	}
	best, fewest := "", tooFar
	for _, sub := range cmd.Commands() {
		if slices.Contains(suggestFor[sub.Name()], typed) {
			return sub.Name()
		}
		for _, name := range append([]string{sub.Name()}, sub.Aliases...) {
			n := slips(typed, name)
			isSafe := !mayWrite(sub) || n < nearestReading
			if n < fewest && isSafe && !sub.Hidden {
				best, fewest = sub.Name(), n
			}
		}
	}
	if best == "" && nearestReading < tooFar {
		return readingCommand(cmd)
	}
	return best
}

// mayWrite reports whether a command can change something. A group only prints its help.
func mayWrite(cmd *cobra.Command) bool {
	return !cmd.HasSubCommands() && !slices.Contains(readingWords, cmd.Name())
}

// readingCommand returns the subcommand that shows the subject of cmd, or "".
func readingCommand(cmd *cobra.Command) string {
	for _, name := range []string{"list", "show", "check"} {
		if slices.ContainsFunc(cmd.Commands(), func(sub *cobra.Command) bool { return sub.Name() == name }) {
			return name
		}
	}
	return ""
}

// tooFar is the number of slips between two words that have nothing to do with each other.
const tooFar = 3

// slips returns how many slips turn name into typed, or tooFar. A short word can have only one,
// because two turn "ca" into "ui". To leave out the end of a name is one slip.
func slips(typed, name string) int {
	if len(typed) >= 2 && typed != name && strings.HasPrefix(name, typed) {
		return 1
	}
	allowed := 1
	if min(len(typed), len(name)) >= 6 {
		allowed = 2
	}
	if n := document.EditDistance(typed, name); n <= allowed {
		return n
	}
	return tooFar
}
