package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"unicode"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cli/hint"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/node"
)

// Exit codes. Scripts depend on them.
const (
	exitOK     = 0
	exitError  = 1
	exitUsage  = 2
	exitDenied = 3
)

// usageError is a mistake in the arguments or in the configuration.
type usageError struct{ err error }

func (e usageError) Error() string { return e.err.Error() }
func (e usageError) Unwrap() error { return e.err }

func usagef(format string, args ...any) error {
	return usageError{fmt.Errorf(format, args...)}
}

// silentError sets the exit code after the command has printed its own message.
type silentError struct{ code int }

func (e silentError) Error() string { return fmt.Sprintf("exit code %d", e.code) }

func withHint(err error, format string, args ...any) error { return hint.With(err, format, args...) }

// report prints an error and returns the exit code.
func (c *cli) report(err error) int {
	if err == nil {
		return exitOK
	}
	var silent silentError
	if errors.As(err, &silent) {
		return silent.code
	}
	var usage usageError
	isUsage := errors.As(err, &usage) || !c.started
	err = c.withAdvice(err)
	c.printError(err)
	c.printHint(hint.Of(err))
	switch {
	case isUsage:
		if !c.started {
			fmt.Fprintf(c.stderr, "Run '%s --help' for usage.\n", c.commandPath)
		}
		return exitUsage
	case errors.Is(err, client.ErrDenied) && !errors.Is(err, client.ErrInvalid):
		return exitDenied
	}
	return exitError
}

func (c *cli) printHint(remedy string) {
	if remedy != "" {
		fmt.Fprintf(c.stderr, "  hint: %s\n", harmless(remedy))
	}
}

// printError prints an error on one line, or several errors as a list.
func (c *cli) printError(err error) {
	lines := strings.Split(harmless(strings.TrimSpace(err.Error())), "\n")
	if len(lines) == 1 {
		fmt.Fprintf(c.stderr, "clawd: %s\n", lines[0])
		return
	}
	fmt.Fprintf(c.stderr, "clawd: %d problems:\n", len(lines))
	for _, line := range lines {
		fmt.Fprintf(c.stderr, "  - %s\n", line)
	}
}

// harmless masks API keys in a message and replaces its control characters, because it may quote arguments and files.
func harmless(message string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && r != '\n' && r != '\t' {
			return unicode.ReplacementChar
		}
		return r
	}, access.Mask(message))
}

// withAdvice adds hints to common errors of the client and of package node.
func (c *cli) withAdvice(err error) error {
	switch {
	case errors.Is(err, client.ErrUnreachable):
		remedy := "is it running? Start one with 'clawd serve', or select another with --addr or CLAWD_ADDR"
		if hasRuns() {
			remedy += "; --addr run selects the data of clawd run"
		}
		return withHint(fmt.Errorf("cannot reach a node at %s: %w", c.addr, cause(err)), "%s", remedy)
	case errors.Is(err, client.ErrUnauthorized):
		return withHint(err, "set %s to a valid key", keyVariable())
	case errors.Is(err, node.ErrAddressInUse):
		return withHint(err, "another node may run on this machine: choose other ports with --http-addr, --peer-addr and --gossip-addr")
	case errors.Is(err, node.ErrDataDirInUse):
		return withHint(err, "another node runs with this data directory: stop that node, or choose another directory with --data-dir")
	case errors.Is(err, os.ErrPermission) && c.dataDir != "":
		return withHint(err, "the user that runs clawd must own the data directory %s", c.dataDir)
	}
	return err
}

// cause returns the innermost reason of a failed connection, without the wrappers that repeat
// the address.
func cause(err error) error {
	var errno syscall.Errno
	if errors.As(err, &errno) {
		return errno
	}
	return errkind.Cause(err, client.ErrUnreachable)
}
