package datadir

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/openclaw/clawd/internal/platform/atomicfile"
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
	Confirmed  Mark = "origin.confirmed" // an operator confirms that no other process uses the rights of this copy
	Lost       Mark = "lost-history"     // the history of an unreadable store that no peer has replaced yet
	Forgotten  Mark = "forgotten"        // the cluster has removed the node that the file names
	ClusterID  Mark = "cluster.id"       // the node belongs to the cluster with the ID in the file
	Restored   Mark = "restored"         // the store comes from a backup, and no node has started on it since
)

// Path returns the name of the file.
func (m Mark) Path(dataDir string) string { return filepath.Join(dataDir, string(m)) }

// IsIn reports whether a data directory has the mark.
func (m Mark) IsIn(dataDir string) bool {
	_, err := os.Stat(m.Path(dataDir))
	return err == nil
}

// Read returns the content of the mark.
func (m Mark) Read(dataDir string) ([]byte, error) { return os.ReadFile(m.Path(dataDir)) }

// Text returns the word that an operator has written into the mark.
func (m Mark) Text(dataDir string) (text string, found bool) {
	content, err := m.Read(dataDir)
	return strings.TrimSpace(string(content)), err == nil
}

// Write creates the mark, or replaces its content in one step.
func (m Mark) Write(dataDir string, content []byte) error {
	return atomicfile.Write(m.Path(dataDir), content, 0o600)
}

// Request writes the mark for an operator. The operator may be root, so the mark is readable for the
// user of the node.
func (m Mark) Request(dataDir, text string) error {
	return atomicfile.Write(m.Path(dataDir), []byte(text), 0o644)
}

// Remove removes the mark, if it exists.
func (m Mark) Remove(dataDir string) error { return unlessMissing(os.Remove(m.Path(dataDir))) }
