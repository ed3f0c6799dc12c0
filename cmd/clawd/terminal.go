package main

import (
	"io"
	"os"

	"golang.org/x/term"

	"github.com/openclaw/clawd/internal/cli/progress"
	"github.com/openclaw/clawd/internal/format/textfile"
)

// isTerminal reports whether w is a terminal.
func isTerminal(w io.Writer) bool { return progress.OnTerminal(w) }

// isTerminalReader reports whether r reads from a terminal.
func isTerminalReader(r io.Reader) bool { return progress.OnTerminal(r) }

// useColour follows the convention of no-color.org.
func useColour(w io.Writer) bool {
	return isTerminal(w) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}

// plainWidth is the text width if there is no terminal.
const plainWidth = 80

// terminalWidth returns the width of the terminal of w, at most 120 characters for readability,
// or plainWidth.
func terminalWidth(w io.Writer) int {
	f, ok := w.(*os.File)
	if !ok || !isTerminal(w) {
		return plainWidth
	}
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil || width < 20 {
		return plainWidth
	}
	return min(width, 120)
}

// printable returns s in a form that cannot move the cursor or change colours, because names
// may come from anybody. Text with control characters becomes a Go literal.
func printable(s string) string { return textfile.Printable(s) }
