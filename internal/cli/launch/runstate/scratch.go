package runstate

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	scratchPrefix = "clawd-run-"
	scratchLock   = "keeper.lock" // The keeper has the exclusive lock.
)

// Scratch is the directory of the files that the processes of a run read for as long as it lasts.
type Scratch struct {
	Dir  string
	lock *os.File
}

// scratchParents returns the places for a Scratch, the best first. Systems clean the temporary
// directory, macOS after three days, so only a user without a home gets that one.
func scratchParents() (parents []string) {
	// The children of root can become other users, who cannot enter its home. Node.js does not start
	// if it cannot read its preload.
	if os.Geteuid() == 0 {
		parents = append(parents, "/var/lib/clawd-run")
	}
	if dir := Beside("-live"); dir != "" {
		parents = append(parents, dir)
	}
	return append(parents, os.TempDir())
}

// OpenScratch creates a directory that other users can enter but not list. It removes the
// directories that killed runs have left.
func OpenScratch() (s *Scratch, err error) {
	for _, parent := range scratchParents() {
		if s, err = createScratch(parent); err == nil {
			return s, nil
		}
	}
	return nil, fmt.Errorf("cannot write the files of the run: %w: set XDG_STATE_HOME to a directory that you can write", err)
}

func createScratch(parent string) (*Scratch, error) {
	if err := os.MkdirAll(parent, 0o711); err != nil {
		return nil, err
	}
	if parent != os.TempDir() {
		removeAbandoned(parent)
	}
	dir, err := os.MkdirTemp(parent, scratchPrefix)
	if err != nil {
		return nil, err
	}
	lock, err := (&State{dir: dir}).lock(scratchLock, exclusive)
	s := &Scratch{dir, lock}
	if err := errors.Join(err, os.Chmod(dir, 0o711)); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func removeAbandoned(parent string) {
	const timeToLock = time.Hour     // A new directory has no lock yet.
	entries, _ := os.ReadDir(parent) // After an error, a later run tries again.
	for _, entry := range entries {
		other := State{dir: filepath.Join(parent, entry.Name())}
		info, err := entry.Info()
		isOld := err == nil && time.Since(info.ModTime()) > timeToLock
		if isOld && strings.HasPrefix(entry.Name(), scratchPrefix) && other.canLock(scratchLock, exclusive) {
			_ = os.RemoveAll(other.dir)
		}
	}
}

// Close removes the directory. After an error, a later run removes it.
func (s *Scratch) Close() {
	_ = s.lock.Close()
	_ = os.RemoveAll(s.Dir)
}
