package datadir

import (
	"os"
	"path/filepath"
	"strings"
)

// Mark is a file whose presence tells a node something. A mark in the directory of the store
// disappears with the store.
type Mark string

// The marks.
const (
	Rebuild    Mark = "store/rebuild"    // an operator asks for a rebuild
	Damaged    Mark = "store/damaged"    // a read has met damage
	Unreadable Mark = "store/unreadable" // the damage prevents a rebuild under the same identity
	AcceptLoss Mark = "accept-loss"      // an operator insists on a rebuild, from the peer that the file names
	History    Mark = "store/history"    // what the store has, for the case that it becomes unreadable
	Lost       Mark = "lost-history"     // the history of an unreadable store that no peer has replaced yet
)

func (m Mark) path(dataDir string) string { return filepath.Join(dataDir, string(m)) }

// IsIn reports whether a data directory has the mark.
func (m Mark) IsIn(dataDir string) bool {
	_, err := os.Stat(m.path(dataDir))
	return err == nil
}

// Read returns the content of the mark.
func (m Mark) Read(dataDir string) ([]byte, error) { return os.ReadFile(m.path(dataDir)) }

// Text returns the word that an operator has written into the mark.
func (m Mark) Text(dataDir string) (text string, found bool) {
	content, err := m.Read(dataDir)
	return strings.TrimSpace(string(content)), err == nil
}

// Write creates the mark, or replaces its content in one step.
func (m Mark) Write(dataDir string, content []byte) error {
	path := m.path(dataDir)
	if err := writeSynced(path+".part", string(content)); err != nil {
		return err
	}
	return os.Rename(path+".part", path)
}

// Remove removes the mark, if it exists.
func (m Mark) Remove(dataDir string) error { return unlessMissing(os.Remove(m.path(dataDir))) }
