package report

import (
	"errors"
	"slices"
	"strings"
)

// OneLine is the text of an error on one line, with each of its causes once.
// Joined errors have a line each, and memberlist formats its own as a list.
func OneLine(err error) string {
	var causes []string
	var list interface{ WrappedErrors() []error }
	if errors.As(err, &list) {
		for _, one := range list.WrappedErrors() {
			causes = append(causes, OneLine(one))
		}
	} else {
		causes = strings.Split(err.Error(), "\n")
	}
	var distinct []string
	for _, cause := range causes {
		if cause = strings.TrimSpace(cause); cause != "" && !slices.Contains(distinct, cause) {
			distinct = append(distinct, cause)
		}
	}
	return strings.Join(distinct, "; ")
}

// endError is why a node has ended: all errors, with a text that names each cause
// once. A store that fails, for example, fails the flush, the last flush and the
// closing.
type endError struct {
	text string
	errs []error
}

func (e *endError) Error() string   { return e.text }
func (e *endError) Unwrap() []error { return e.errs }

// JoinCauses joins errors in the order of their importance, nil ones left out.
func JoinCauses(errs ...error) error {
	errs = slices.DeleteFunc(slices.Clone(errs), func(err error) bool { return err == nil })
	if len(errs) == 0 {
		return nil
	}
	var causes []cause
	for _, err := range errs {
		for line := range strings.Lines(err.Error()) {
			causes = addCause(causes, strings.TrimSpace(line))
		}
	}
	lines := make([]string, len(causes))
	for i, c := range causes {
		lines[i] = c.text
		if len(c.effects) > 0 {
			lines[i] += " (" + strings.Join(c.effects, "; ") + ")"
		}
	}
	return &endError{strings.Join(lines, "\n"), errs}
}

// cause is one cause, and what else failed because of it.
type cause struct {
	text    string
	effects []string
}

// addCause adds a message of the form "what failed: why". When its end repeats a known cause, only the part before it is
// added.
func addCause(causes []cause, message string) []cause {
	parts := strings.Split(message, ": ")
	for i := range parts {
		why := strings.Join(parts[i:], ": ")
		known := slices.IndexFunc(causes, func(c cause) bool { return strings.HasSuffix(c.text, why) })
		if known < 0 {
			continue
		}
		effect := strings.Join(parts[:i], ": ")
		if effect != "" && !strings.Contains(causes[known].text, effect) && !slices.Contains(causes[known].effects, effect) {
			causes[known].effects = append(causes[known].effects, effect)
		}
		return causes
	}
	return append(causes, cause{text: message})
}
