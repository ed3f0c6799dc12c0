package node

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/service/restore"
	"github.com/openclaw/clawd/storage"
)

// identityNote repeats the identity of a store in a plain file. CheckFiles needs the identity while the node runs, and a running
// node locks its store. The file is in the directory of the store, so it disappears when the store is replaced.
type identityNote struct {
	Node    crdt.NodeID `json:"node"`
	Cluster string      `json:"cluster"`
	// Revision names the release that has served the store last. Releases up to 0.9.0 write none.
	Revision int `json:"revision,omitempty"`
}

func identityNoteFile(dataDir string) string {
	return filepath.Join(datadir.Store(dataDir), "identity.json")
}

// write does not stop the node after a failure, because a start works without the file.
func (note identityNote) write(dataDir string, log *slog.Logger) {
	text, err := json.Marshal(note)
	if err == nil {
		err = os.WriteFile(identityNoteFile(dataDir), text, 0o600)
	}
	if err != nil {
		log.Debug("cannot write the identity of the store to a file: config check will not compare it with the settings", "error", err)
	}
}

// checkNotedIdentity returns the error with which Open would reject the identity of the data directory. It returns nil if the
// identity is unknown, or if the next start replaces the store.
func checkNotedIdentity(o Options, certified crdt.NodeID) error {
	for _, replaced := range []string{restore.NextStore(o.DataDir), datadir.Forgotten.Path(o.DataDir)} {
		if _, err := os.Stat(replaced); err == nil {
			return nil
		}
	}
	note, found := readIdentityNote(o.DataDir)
	if !found {
		return nil
	}
	return checkIdentity(storage.Self{Node: note.Node, Cluster: note.Cluster}, o, certified)
}

// readIdentityNote finds no note if the file is missing, belongs to another user, or was cut short by a crash.
func readIdentityNote(dataDir string) (note identityNote, found bool) {
	text, err := os.ReadFile(identityNoteFile(dataDir))
	if err == nil {
		err = json.Unmarshal(text, &note)
	}
	return note, err == nil && note.Node != 0
}
