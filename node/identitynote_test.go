package node

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/service/restore"
	"github.com/openclaw/clawd/test/virtual"
)

// An operator checks new settings while the node still runs with the old ones.
func TestCheckFilesComparesTheSettingsWithTheDataDirectory(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		ca := newAuthority(t)
		const id, other = "00000000000000a1", "00000000000000b2"
		own := peered(t, "a")
		own.PeerTLS = ca.node("a", id)
		foreign := own
		foreign.PeerTLS = ca.node("b", other)
		renamed := own
		renamed.Cluster = "another"
		if err := errors.Join(foreign.CheckFiles(), renamed.CheckFiles()); err != nil {
			t.Errorf("an empty data directory accepts any identity: %v", err)
		}

		n := open(t, own)
		waitReady(t, n)
		if err := own.CheckFiles(); err != nil {
			t.Errorf("the settings of the running node: %v", err)
		}
		if err := foreign.CheckFiles(); !errors.Is(err, ErrOtherIdentity) || !strings.Contains(err.Error(), "--node "+id) {
			t.Errorf("the certificate of another node: %v", err)
		}
		if err := renamed.CheckFiles(); !errors.Is(err, ErrOtherCluster) {
			t.Errorf("the name of another cluster: %v", err)
		}
		closeNode(t, n)

		for _, replaced := range []string{datadir.Forgotten.Path(own.DataDir), restore.NextStore(own.DataDir)} {
			if err := os.WriteFile(replaced, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := foreign.CheckFiles(); err != nil {
				t.Errorf("with %s, the next start takes a new identity: %v", replaced, err)
			}
			if err := os.Remove(replaced); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.Truncate(identityNoteFile(own.DataDir), 5); err != nil {
			t.Fatal(err)
		}
		if err := own.CheckFiles(); err != nil {
			t.Errorf("a damaged note does not keep the node from starting: %v", err)
		}
	})
}
