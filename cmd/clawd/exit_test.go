package main

import (
	"errors"
	"io"
	"strings"
	"testing"
)

func TestErrorsShowNeitherKeysNorEscapeSequences(t *testing.T) {
	var stderr strings.Builder
	const text = "column \x1b[2J\u009b0m ock_0123456789abcdef_secretsecretsecret"
	newCLI(nil, io.Discard, &stderr).report(withHint(errors.New(text), "%s", text))
	got := stderr.String()
	if strings.Count(got, "column") != 2 || strings.ContainsAny(got, "\x1b\u009b") || strings.Contains(got, "secret") {
		t.Errorf("printed %q", got)
	}
}
