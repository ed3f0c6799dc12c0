// Package shim puts clawd in front of the command of an agent.
//
// A shim is a script in PATH with the name of the agent. A run has shims for its own processes, and
// `clawd cap` installs lasting ones. An agent does not find its own shim, because the agent may be
// a wrapper that looks for the next command of its name. Each shim therefore has its own directory.
package shim

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/format/shell"
	"github.com/openclaw/clawd/internal/platform/atomicfile"
)

const dirPrefix = "clawd-shim-"

// The hidden flags of `clawd run` that shims pass. Installed shims depend on RunFlag.
const (
	// AdaptFlag applies the adapter of the agent inside the run of the environment.
	AdaptFlag = "adapt"
	// RunFlag starts a run, and acts as AdaptFlag if an outer run does not answer.
	RunFlag = "shim"
)

// Is reports whether a path is a shim, or a link to one.
func Is(path string) bool {
	target, _ := filepath.EvalSymlinks(path) // The file may not exist.
	return isPlaceOfShim(path) || isPlaceOfShim(target)
}

func isPlaceOfShim(path string) bool {
	return filepath.Base(filepath.Dir(path)) == dirPrefix+filepath.Base(path)
}

// pathWithoutShims returns the PATH of this process without the directories of an agent's shims.
func pathWithoutShims(agent string) string {
	hasShim := func(dir string) bool { return isPlaceOfShim(filepath.Join(dir, agent)) }
	dirs := slices.DeleteFunc(filepath.SplitList(os.Getenv("PATH")), hasShim)
	return strings.Join(dirs, string(os.PathListSeparator))
}

// Behind removes the shims of an agent from the PATH of this process, and returns the file that a
// command then starts.
func Behind(agent, command string) (string, error) {
	if strings.Contains(os.Getenv("PATH"), dirPrefix+agent) {
		_ = os.Setenv("PATH", pathWithoutShims(agent)) // The value was valid before.
	}
	path, err := exec.LookPath(command)
	if errors.Is(err, exec.ErrDot) { // A shell, too, starts a program of the directory if PATH has it.
		err = nil
	}
	if err != nil || !Is(path) {
		return path, err
	}
	// A directory with a link to the shim stays in PATH, because it has other programs.
	target, _ := filepath.EvalSymlinks(path)
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		if path, err := exec.LookPath(filepath.Join(dir, filepath.Base(target))); err == nil && !Is(path) {
			return path, nil
		}
	}
	return "", &exec.Error{Name: agent, Err: exec.ErrNotFound}
}

// WriteForRun writes the shim of an agent below a directory, and returns the entry for PATH.
func WriteForRun(parent, clawd, agent string, flags []string) (string, error) {
	dir := filepath.Join(parent, dirPrefix+agent)
	words := slices.Concat([]string{clawd, "run"}, flags, []string{"--", agent})
	return dir, writeScript(filepath.Join(dir, agent), "exec "+quote(words...)+" \"$@\"\n")
}

// KeepClawd returns a program in a directory that starts clawd, even after an upgrade has removed
// the file of this process.
func KeepClawd(dir string) (string, error) {
	places, err := placesOfClawd()
	if err != nil {
		return "", err
	}
	if runtime.GOOS == "windows" { // Nobody can remove a running program there.
		return places[0], nil
	}
	if link := filepath.Join(dir, "clawd.kept"); os.Link(places[0], link) == nil {
		places = append(places, link)
	}
	path := filepath.Join(dir, "clawd")
	if err := writeScript(path, startClawd(places, nil, "install clawd again")); err != nil {
		return "", err
	}
	if _, err := exec.LookPath(path); err != nil { // The file system is mounted with noexec.
		return places[0], nil
	}
	return path, nil
}

// placesOfClawd returns the file of this process, and then the command in PATH. A package manager
// keeps that command across upgrades.
func placesOfClawd() ([]string, error) {
	self, err := os.Executable()
	if installed, _ := exec.LookPath("clawd"); filepath.IsAbs(installed) && installed != self {
		return []string{self, installed}, err
	}
	return []string{self}, err
}

// startClawd returns the lines of a script that becomes the first clawd that exists.
func startClawd(places, args []string, remedy string) string {
	return fmt.Sprintf(`for clawd in %s clawd; do
	if [ -x "$(command -v "$clawd")" ]; then
		exec "$clawd" %s "$@"
	fi
done
echo %s >&2
exit 127
`, quote(places...), quote(args...), quote("clawd: the program clawd is gone: "+remedy))
}

func quote(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = shell.Quote(word)
	}
	return strings.Join(quoted, " ")
}

// writeScript replaces a script in one step, because a shell may be reading the old one.
func writeScript(path, lines string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o711); err != nil {
		return err
	}
	return atomicfile.Write(path, []byte("#!/bin/sh\n"+lines), 0o700)
}
