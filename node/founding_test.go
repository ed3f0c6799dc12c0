package node

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/test/virtual"
)

// The kernel accepts connections for a listener whose process is suspended.
func TestSilenceFoundsNoCluster(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		suspended, err := testNetwork.Listen(t.Context(), "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer suspended.Close()
		o := peered(t, "a")
		o.Join, o.SyncWait = []string{suspended.Addr().String()}, time.Millisecond
		waiting := open(t, o)

		o = peered(t, "b")
		o.Join, o.SyncWait, o.StartAlone = []string{suspended.Addr().String()}, time.Millisecond, true
		waitReady(t, open(t, o))

		eventually(t, "the node names the address and the setting", func() bool {
			status, body := edgeCaller{t: t}.send(waiting.HTTPAddr(), "GET /readyz")
			if status == http.StatusOK {
				t.Fatal("the node has founded a cluster")
			}
			return strings.Contains(body, suspended.Addr().String()+" does not answer") && strings.Contains(body, "start-alone")
		})
		if err := suspended.Close(); err != nil {
			t.Fatal(err)
		}
		waitReady(t, waiting)
	})
}

// The running cluster is too young to have an id.
func TestARestoredBackupTakesNoDataFromRunningNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		running := openReady(t, peered(t, "a"))
		consume(t, running, "x", 1)
		backup := filepath.Join(t.TempDir(), "backup")
		if status, _ := call[wire.BackupResponse](t, http.MethodPost, running.HTTPAddr(), "/v1/backup", wire.BackupRequest{Directory: backup}); status >= 300 {
			t.Fatalf("the backup answered %d", status)
		}
		consume(t, running, "x", 2)

		o := peered(t, "b")
		o.Backups.RestoreFrom = backup
		restored := openReady(t, o)
		_, _ = restored.membership.Join([]string{running.GossipAddr()}) // either node may refuse
		_, _ = running.membership.Join([]string{restored.GossipAddr()})
		if peers := running.membership.Alive(); len(peers) > 0 {
			t.Errorf("the running node takes %s for a member", peers[0].Name)
		}
		// Gossip may list the other node from the time before it had an id.
		for _, pair := range [][2]*Node{{running, restored}, {restored, running}} {
			from, to := pair[0], pair[1]
			err := push(t, from, to, peering.Frames(from.replica.Peers.IdlePage(from.now()))[0])
			if err == nil || !strings.Contains(err.Error(), "restored from a backup") {
				t.Errorf("%s pushes to %s: %v", from.Name(), to.Name(), err)
			}
		}
		if got := consumed(t, running, "x"); got != 3 || running.replica.Peers.Forgotten() {
			t.Errorf("the running node counts %d tokens, expected 3", got)
		}

		closeNode(t, running) // the restored node lists it, so an empty node might load its state instead
		joining := openReady(t, peered(t, "c", restored))
		meet(t, restored, joining)
	})
}
