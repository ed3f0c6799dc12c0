package shell

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

const plainCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.:/@=+,"

// Quote returns s as one word of a POSIX shell.
func Quote(s string) string {
	isPlain := s != "" && strings.Trim(s, plainCharacters) == ""
	if isPlain && s[0] != '=' { // zsh expands =name
		return s
	}
	return InQuotes(s)
}

// InQuotes is Quote for a word that is edited later, and may need its quotes then.
func InQuotes(s string) string {
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// Command returns a command with its arguments quoted. command may end in flags, whose values the
// caller has quoted. They move behind the arguments, unless an argument looks like a flag itself.
func Command(command string, arguments ...string) string {
	words, looksLikeFlag := "", false
	for _, argument := range arguments {
		words += " " + visible(argument)
		looksLikeFlag = looksLikeFlag || strings.HasPrefix(argument, "-")
	}
	if looksLikeFlag {
		return command + " --" + words
	}
	name, _, _ := strings.Cut(command, " --")
	return name + words + command[len(name):]
}

// visible is Quote with escapes if a terminal would hide a character of s, or act on it.
func visible(s string) string {
	if utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return Quote(s)
	}
	word := []byte("$'")
	for _, c := range []byte(s) {
		if strings.IndexByte(plainCharacters, c) >= 0 {
			word = append(word, c)
		} else {
			word = fmt.Appendf(word, `\%03o`, c)
		}
	}
	return string(word) + "'"
}
