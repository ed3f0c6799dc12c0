package restore

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/service/backup"
	"github.com/openclaw/clawd/storage"
)

// A backup lists the members of its cluster, and their parts of strict limits and pools. In a new cluster, they would be
// failed members for ever, and their parts unusable. The first node of a new cluster therefore takes a new identity,
// forgets them, and begins a new division. As for a budget that becomes strict, the nodes divide what is not spent.

// founding is what the first node of a new cluster has to do. It is a file in the store, which the node deletes when the
// result is durable.
type founding struct {
	Version int           `json:"version"`
	Members []crdt.NodeID `json:"members"` // of the old cluster
	Strict  bool          `json:"strict"`  // they had divided strict limits
	// ClusterID makes nodes of the old cluster that still run reject the new one, which would tell them that they are
	// forgotten. It depends on the backup alone, so that two nodes that restore it at the same time form one cluster.
	ClusterID crdt.NodeID `json:"cluster_id"`
}

const foundingVersion = 1

func foundingFile(store string) string { return filepath.Join(store, "new-cluster.json") }

// detach removes the old members' parts from a restored store in dir, and leaves the rest to its first start.
func detach(store *storage.Store, dir string, m *storage.BackupManifest) error {
	self, _, err := store.Self()
	if err != nil {
		return err
	}
	others, err := replication.KnownMembers(store, self.Node)
	if err != nil {
		return err
	}
	f := founding{Version: foundingVersion, Members: append(others, self.Node)}
	sum := sha256.New()
	for _, file := range m.Files {
		sum.Write([]byte(file.SHA256))
	}
	f.ClusterID = membership.RestoredID(binary.BigEndian.Uint32(sum.Sum(nil)))
	b := storage.NewBatch()
	for _, space := range []byte{crdt.SpaceRights, crdt.SpaceLedger, crdt.SpaceShare, crdt.SpaceRates} {
		err := store.Registers(string(space), "", func(key string, reg crdt.Register) bool {
			f.Strict = f.Strict || space == crdt.SpaceRights
			b.DeleteRegister(key)
			b.DeleteIndex(reg.Origin, reg.Seq)
			return true
		})
		if err != nil {
			return err
		}
	}
	if err := store.Commit(b, true); err != nil {
		return err
	}
	return backup.WriteFile(foundingFile(dir), func(w io.Writer) error { return json.NewEncoder(w).Encode(f) })
}

// readFounding returns the founding in a store, or nil if there is none.
func readFounding(store string) (f *founding, err error) {
	text, err := os.ReadFile(foundingFile(store))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if json.Unmarshal(text, &f) != nil || f == nil || f.Version != foundingVersion {
		return nil, fmt.Errorf("%s is damaged or of a newer version: restore the backup again", foundingFile(store))
	}
	return f, nil
}
