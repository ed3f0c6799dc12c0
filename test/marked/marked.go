// Package marked updates generated sections of Markdown pages. The section NAME lies between <!-- NAME:begin --> and
// <!-- NAME:end -->; the rest of the page is unchanged.
package marked

import (
	"fmt"
	"os"
	"strings"
)

func begin(name string) string { return "<!-- " + name + ":begin -->\n" }
func end(name string) string   { return "<!-- " + name + ":end -->" }

// Between returns the part of a page, and what stands before and after it, markers
// included.
func Between(page, name string) (before, part, after string, err error) {
	before, rest, found := strings.Cut(page, begin(name))
	part, after, closed := strings.Cut(rest, end(name))
	if !found || !closed {
		return "", "", "", fmt.Errorf("the page has no %s and %s", strings.TrimSpace(begin(name)), end(name))
	}
	return before + begin(name), part, end(name) + after, nil
}

// Replace returns the page with another part.
func Replace(page, name, part string) (string, error) {
	before, _, after, err := Between(page, name)
	if err != nil {
		return "", err
	}
	return before + part + after, nil
}

// Rewrite replaces a part of the page in a file.
func Rewrite(path, name, part string) error {
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	text, err := Replace(string(page), name, part)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return os.WriteFile(path, []byte(text), 0o600)
}

// Check returns an error if the part of the page in a file is not the given one.
func Check(path, name, part string) error {
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	_, have, _, err := Between(string(page), name)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if have != part {
		return fmt.Errorf("%s: the section %s is out of date", path, name)
	}
	return nil
}
