package docs

import (
	"regexp"
	"slices"
	"strings"
)

// Prose also names commands: `make bench`, `clawd key list --tenant acme`. The test does not run them, but checks that
// they exist.

// commandsOf returns the commands of clawd and of make that a page names, in its
// text and in its blocks.
func commandsOf(page string) ([][]string, error) {
	all, err := blocks(page)
	if err != nil {
		return nil, err
	}
	var found [][]string
	take := func(command string) {
		if words := strings.Fields(command); len(words) > 1 {
			words[0] = strings.TrimPrefix(words[0], "bin/")
			found = append(found, words)
		}
	}
	for _, b := range all {
		for _, line := range b.lines {
			if m := typedCommand.FindStringSubmatch(line); m != nil {
				take(m[1])
			}
		}
	}
	for _, m := range spannedCommand.FindAllStringSubmatch(page, -1) {
		take(m[1])
	}
	return found, nil
}

// A command in a code span, and one in a block. Text after a pipe, a comment or a line continuation is not checked.
var (
	spannedCommand = regexp.MustCompile("`((?:(?:bin/)?clawd|make) [^`\n#;&>]*)[^`\n]*`")
	typedCommand   = regexp.MustCompile(`^(?:\$ )?((?:(?:bin/)?clawd|make) [^#\\;&>]*)`)
)

// book has the manual's pages by name (clawd-key-list) and the targets of make.
type book struct {
	manual  map[string]string
	targets []string
}

var (
	plainWord = regexp.MustCompile(`^[a-z][a-z-]*$`)
	flagName  = regexp.MustCompile(`^--[a-z][a-z-]*`)
)

// missing returns the part of a command that does not exist, or "".
func (b *book) missing(words []string) string {
	if words[0] == "make" {
		for _, w := range words[1:] {
			if plainWord.MatchString(w) && !slices.Contains(b.targets, w) {
				return "target " + w
			}
			if !plainWord.MatchString(w) {
				break // BENCHARGS="-only …"
			}
		}
		return ""
	}
	pages := []string{"clawd"}
	rest := words[1:]
	for len(rest) > 0 {
		next, unknown := b.below(pages, rest[0])
		if unknown != "" {
			return unknown
		}
		if next == nil {
			break
		}
		pages, rest = next, rest[1:]
	}
	for _, w := range rest {
		flag := flagName.FindString(w)
		for _, p := range pages {
			if flag != "" && !strings.Contains(b.manual[p], flag) && !strings.Contains(b.manual["clawd"], flag) {
				return p + " " + flag
			}
		}
	}
	return ""
}

// below resolves a word, or several alternatives, to subcommands. It returns nil for an argument.
func (b *book) below(pages []string, word string) (next []string, unknown string) {
	for w := range strings.SplitSeq(word, "|") {
		if !plainWord.MatchString(w) {
			return nil, ""
		}
		for _, p := range pages {
			switch _, there := b.manual[p+"-"+w]; {
			case there:
				next = append(next, p+"-"+w)
			case b.hasSome(p) && !strings.Contains(b.manual[p], "usage [AGENT]"): // an agent can have any name
				return nil, p + " " + w
			}
		}
	}
	return next, ""
}

// hasSome reports whether a command has subcommands, so that the next word must be one.
func (b *book) hasSome(page string) bool {
	for name := range b.manual {
		if strings.HasPrefix(name, page+"-") && !strings.Contains(name[len(page)+1:], "-") {
			return true
		}
	}
	return false
}
