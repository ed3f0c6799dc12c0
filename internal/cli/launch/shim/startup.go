package shim

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
)

// Edit is a line at the end of a startup file of the user's shell.
type Edit struct {
	File string `json:"file"`
	Line string `json:"line"`
	// Created reports that the file did not exist, and Unended that its last line had no end.
	Created bool `json:"created,omitempty"`
	Unended bool `json:"unended,omitempty"`
}

// startupFiles returns the files in which a shell finishes its PATH.
func startupFiles(shell string) []string {
	home := os.Getenv("HOME")
	profile := filepath.Join(home, ".profile")
	switch shell {
	case "zsh": // Editors run zsh -lc, which does not read .zshrc.
		dir := cmp.Or(os.Getenv("ZDOTDIR"), home)
		return []string{filepath.Join(dir, ".zshrc"), filepath.Join(dir, ".zlogin")}
	case "fish":
		return []string{filepath.Join(cmp.Or(os.Getenv("XDG_CONFIG_HOME"), filepath.Join(home, ".config")), "fish", "config.fish")}
	case "bash": // A login reads only the first of three files, which may extend PATH after .bashrc.
		for _, name := range []string{".bash_login", ".bash_profile"} {
			if _, err := os.Stat(filepath.Join(home, name)); err == nil {
				profile = filepath.Join(home, name)
			}
		}
		return []string{filepath.Join(home, ".bashrc"), profile}
	}
	return []string{profile}
}

func userShell() string { return filepath.Base(os.Getenv("SHELL")) }

// pathCommand returns the command with which the user's shell puts the shim first in PATH.
func (l *Lasting) pathCommand() string {
	if userShell() == "fish" {
		return "set -gx PATH " + quote(l.dir) + " $PATH"
	}
	return "export PATH=" + quote(l.dir) + `:"$PATH"`
}

// Repairs returns the edits that put the shim first in the PATH of new shells. A line that is not
// the last one of its file moves to the end, but only if a shell has found another file.
func (l *Lasting) Repairs(seen Sightings) (edits []Edit) {
	if !slices.ContainsFunc(seen.all(), func(s sighting) bool { return !l.isShim(s.file) }) {
		return nil
	}
	isOvertaken := slices.ContainsFunc(seen.all(), func(s sighting) bool { return s.answered && !l.isShim(s.file) })
	line := l.pathCommand() + " # clawd cap\n"
	for _, file := range startupFiles(userShell()) {
		content, err := os.ReadFile(file)
		text := "\n" + string(content)
		isMissing := !strings.Contains(text, "\n"+l.pathCommand())
		mustMove := isOvertaken && !strings.HasSuffix(text, "\n"+line)
		if isMissing || mustMove {
			edits = append(edits, Edit{File: file, Line: line, Created: errors.Is(err, fs.ErrNotExist), Unended: !strings.HasSuffix(text, "\n")})
		}
	}
	return edits
}

// Apply makes an edit. It records the edit first, so that Remove finds it after any failure.
func (l *Lasting) Apply(e Edit) error {
	if err := (Edit{File: e.File, Line: e.Line}).undo(); err != nil {
		return err
	}
	isReplaced := func(old Edit) bool { return old.File == e.File && old.Line == e.Line }
	l.Edits = append(slices.DeleteFunc(l.Edits, isReplaced), e)
	if err := errors.Join(l.save(), os.MkdirAll(filepath.Dir(e.File), 0o700)); err != nil {
		return err
	}
	file, err := os.OpenFile(e.File, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	if e.Unended {
		e.Line = "\n" + e.Line
	}
	_, err = file.WriteString(e.Line)
	return errors.Join(err, file.Close())
}

// undo removes the line. A startup file is often a link into a repository, which stays a link.
func (e Edit) undo() error {
	path, err := filepath.EvalSymlinks(e.File)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	text, readErr := os.ReadFile(path)
	if err := cmp.Or(err, readErr); err != nil {
		return err
	}
	lines := slices.Collect(strings.Lines(string(text)))
	rest := strings.Join(slices.DeleteFunc(lines, func(line string) bool { return line == e.Line }), "")
	switch {
	case rest == string(text):
		return nil
	case rest == "" && e.Created:
		return os.Remove(path)
	case e.Unended && rest+e.Line == string(text):
		rest = strings.TrimSuffix(rest, "\n")
	}
	return environ.ReplaceFile(path, rest)
}
