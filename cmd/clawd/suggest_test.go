package main

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/internal/cli/hint"
)

// slipsOf returns a word, and all that one slip of the fingers makes of it.
func slipsOf(word string) []string {
	all := []string{word}
	for i := range len(word) + 1 {
		for letter := 'a'; letter <= 'z'; letter++ {
			all = append(all, word[:i]+string(letter)+word[i:])
			if i < len(word) {
				all = append(all, word[:i]+string(letter)+word[i+1:])
			}
		}
		if i < len(word) {
			all = append(all, word[:i]+word[i+1:])
		}
		if i+1 < len(word) {
			all = append(all, word[:i]+word[i+1:i+2]+word[i:i+1]+word[i+2:])
		}
	}
	return all
}

func TestASlipInAReadingWordSuggestsNoCommandThatWrites(t *testing.T) {
	// This list is not taken from the code that it tests.
	readers := strings.Fields("list get show top status peek explain usage audit watch export members assignments stopped balance " +
		"check hash bundle healthcheck statusline replay cost version")
	eachCommand(newCLI(nil, io.Discard, io.Discard).root(), func(group *cobra.Command) {
		if !group.HasSubCommands() {
			return
		}
		for _, word := range strings.Fields("get show list ls top status info view peek stopped") {
			for _, typed := range slipsOf(word) {
				isCommand := func(sub *cobra.Command) bool { return sub.Name() == typed || sub.HasAlias(typed) }
				name := suggestion(group, typed)
				if name == "" || slices.Contains(readers, name) || slices.ContainsFunc(group.Commands(), isCommand) {
					continue
				}
				isSynonym := slices.Contains(suggestFor[name], typed) // "kv set" is no slip
				if sub, _, _ := group.Find([]string{name}); !sub.HasSubCommands() && !isSynonym {
					t.Errorf("%s %s, a slip of %s, suggests %s", group.CommandPath(), typed, word, name)
				}
			}
		}
	})
}

func TestSuggestions(t *testing.T) {
	root := newCLI(nil, io.Discard, io.Discard).root()
	for typed, want := range map[string]string{
		"agents show":  "clawd explain AGENT",
		"agents shwo":  "clawd agents list",
		"agents stpo":  "clawd agents stop",
		"agents asign": "clawd agents assign",
		"tenant get":   "clawd tenant list",
		"price get":    "clawd price list",
		"policy sett":  "clawd policy set",
		"policy het":   "clawd policy get",
		"polciy":       "clawd policy",
		"stats":        "clawd status",
		"ui":           "/ui/",
		"recent":       "clawd help all",
		"resotre":      "clawd restore",
	} {
		group, rest, _ := root.Find(strings.Fields(typed))
		if got := hint.Of(unknownCommand(group, rest[0])); !strings.Contains(got, want) {
			t.Errorf("clawd %s: the hint is %q, want %s", typed, got, want)
		}
	}
}
