package shim

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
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
	case "zsh":
		return []string{filepath.Join(cmp.Or(os.Getenv("ZDOTDIR"), home), ".zshrc")}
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

// MissingEdits returns the lines that the startup files of the user's shell still need.
func (l *Lasting) MissingEdits() (edits []Edit) {
	for _, file := range startupFiles(userShell()) {
		text, err := os.ReadFile(file)
		if !strings.Contains("\n"+string(text), "\n"+l.pathCommand()) {
			edits = append(edits, Edit{
				File: file, Line: l.pathCommand() + " # clawd cap\n",
				Created: errors.Is(err, fs.ErrNotExist), Unended: len(text) > 0 && !bytes.HasSuffix(text, []byte("\n")),
			})
		}
	}
	return edits
}

// Apply makes an edit. It records the edit first, so that Remove finds it after any failure.
func (l *Lasting) Apply(e Edit) error {
	l.Edits = append(l.Edits, e)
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
	info, statErr := os.Stat(path)
	text, readErr := os.ReadFile(path)
	if err := cmp.Or(err, statErr, readErr); err != nil {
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
	draft := path + ".clawd"
	if err := os.WriteFile(draft, []byte(rest), info.Mode().Perm()); err != nil {
		return err
	}
	return os.Rename(draft, path)
}
