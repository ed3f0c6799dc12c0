package node

import (
	"bytes"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/net/pki"
	"github.com/openclaw/clawd/internal/service/backup"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/virtual"
)

// archiveOf writes the archive of a node to a file.
func archiveOf(t *testing.T, n *Node) string {
	t.Helper()
	var b bytes.Buffer
	file := filepath.Join(t.TempDir(), "clawd.tar.gz")
	if err := errors.Join(n.public().WriteBackup(t.Context(), &b), os.WriteFile(file, b.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	return file
}

// admitted asks the nodes in turn for single tokens, and returns how many they admit.
func admitted(t *testing.T, agent string, calls int, nodes ...*Node) (n int) {
	t.Helper()
	for i := range calls {
		addr := nodes[i%len(nodes)].HTTPAddr()
		status, _ := call[map[string]any](t, "POST", addr, "/v1/agents/"+agent+"/consume", map[string]any{"tokens": 1})
		if status == http.StatusOK {
			n++
		}
	}
	return n
}

// archiveOfAnEndedCluster returns the backup of a cluster that has spent a part of its strict limits.
func archiveOfAnEndedCluster(t *testing.T) string {
	t.Helper()
	old := trio(t)
	for _, put := range []struct {
		path string
		body map[string]any
	}{
		{"/v1/pools/gpu", map[string]any{"capacity_per_second": 1000}},
		{"/v1/policies/r", map[string]any{"match": "rate", "capacity": 20, "refill_rate": 1, "interval_seconds": 9999, "mode": "strict"}},
		{"/v1/policies/b", map[string]any{"match": "bot", "capacity": 90, "window": map[string]any{"unit": "month"}, "mode": "strict"}},
	} {
		if status, answer := call[map[string]any](t, "PUT", old[0].HTTPAddr(), put.path, put.body); status != http.StatusCreated {
			t.Fatal(put.path, answer)
		}
	}
	agree(t, old...)
	spent := 0
	eventually(t, "30 are spent", func() bool { spent += admitted(t, "bot", 30-spent, old...); return spent == 30 })
	agree(t, old...)
	archive := archiveOf(t, old[1])
	for _, n := range old {
		closeNode(t, n)
	}
	return archive
}

// The old cluster has three members, a pool, and a strict budget of which 30 are spent. The new one admits the other 60.
func TestANewClusterStartsFromABackup(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T, Options, string) *Node{
		"restore-from": func(t *testing.T, o Options, archive string) *Node {
			o.Backups.RestoreFrom = archive
			return open(t, o)
		},
		"restore": func(t *testing.T, o Options, archive string) *Node {
			if _, err := RestoreWith(t.Context(), RestoreOptions{Source: archive, DataDir: o.DataDir, NewCluster: true}); err != nil {
				t.Fatal(err)
			}
			return open(t, o)
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				archive := archiveOfAnEndedCluster(t)
				first := peered(t, "a")
				first.Cluster = "second"
				nodes := []*Node{start(t, first, archive)}
				waitReady(t, nodes[0])
				rate := 0
				eventually(t, "the refilling limit is usable", func() bool { rate += admitted(t, "rate", 30, nodes...); return rate > 0 })
				if rate += admitted(t, "rate", 30, nodes...); rate != 20 {
					t.Errorf("admitted %d of a capacity of 20", rate)
				}
				for _, name := range []string{"b", "c"} {
					o := peered(t, name, nodes[0])
					o.Cluster, o.Backups.RestoreFrom = "second", "/is/not/read/while/a/peer/has/data.tar.gz"
					nodes = append(nodes, open(t, o))
				}
				waitReady(t, nodes...)
				agree(t, nodes...)
				got := 0
				eventually(t, "the rest of the budget is usable", func() bool { got += admitted(t, "bot", 9, nodes...); return got >= 60 })
				if got += admitted(t, "bot", 9, nodes...); got != 60 {
					t.Errorf("admitted %d of the budget, want 60", got)
				}
				eventually(t, "the nodes are healthy and share the whole pool", func() bool {
					share := 0.0
					for _, n := range nodes {
						_, pool := call[wire.PoolState](t, "GET", n.HTTPAddr(), "/v1/pools/gpu", nil)
						share += pool.Status.Share
						if len(n.health.Details()) > 0 || n.clusterID.Get() == 0 {
							return false
						}
					}
					return share > 0.99 && share < 1.01
				})
				agree(t, nodes...)
				closeNode(t, nodes[0])
				first.Backups.RestoreFrom = archive
				again := open(t, first)
				waitReady(t, again)
				if again.ID() != nodes[0].ID() || again.restore.Founds() || admitted(t, "bot", 3, again) != 0 {
					t.Error("a restart restored the backup again")
				}
			})
		})
	}
}

func TestEmptyNodesThatStartTogetherRestoreOnce(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		old := open(t, peered(t, "a"))
		consume(t, old, "x", 7)
		settle(t, old)
		archive := archiveOf(t, old)
		seeds := filepath.Join(t.TempDir(), "seeds")
		if err := os.WriteFile(seeds, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		var nodes []*Node
		for _, name := range []string{"a", "b", "c"} {
			o := peered(t, name, nodes...)
			o.Join, o.SyncWait, o.Backups.RestoreFrom = append(o.Join, "file:"+seeds), time.Hour, archive
			nodes = append(nodes, open(t, o))
		}
		waitReady(t, nodes...)
		agree(t, nodes...)
		for _, n := range nodes {
			if got := consumed(t, n, "x"); got != 7 {
				t.Errorf("%s counts %d, want 7", n.Name(), got)
			}
		}
	})
}

func TestANewClusterDoesNotForgetARunningOne(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		running := open(t, peered(t, "a"))
		consume(t, running, "x", 1)
		settle(t, running)
		o := peered(t, "b", running)
		o.SyncWait = patience
		if _, err := RestoreWith(t.Context(), RestoreOptions{Source: archiveOf(t, running), DataDir: o.DataDir, NewCluster: true}); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(t.Context(), o); err == nil || !strings.Contains(err.Error(), "its peer a runs with data") {
			t.Errorf("got %v", err)
		}
	})
}

func TestANewClusterNeedsNewCertificates(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		ca := newAuthority(t)
		o := peered(t, "a")
		o.PeerTLS = ca.node("a", pki.NewNodeID())
		old := open(t, o)
		archive := archiveOf(t, old)
		closeNode(t, old)
		r := RestoreOptions{Source: archive, DataDir: o.DataDir, NewCluster: true, Replace: true}
		if _, err := RestoreWith(t.Context(), r); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(t.Context(), o); !errors.Is(err, ErrOtherIdentity) {
			t.Fatalf("with the old certificate: %v", err)
		}
		o.PeerTLS = ca.node("a", pki.NewNodeID())
		waitReady(t, open(t, o))
	})
}

func TestARefusedBackupChangesNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		n := open(t, o)
		consume(t, n, "x", 1)
		settle(t, n)
		archive := archiveOf(t, n)
		whole, err := os.ReadFile(archive)
		if err != nil {
			t.Fatal(err)
		}
		consume(t, n, "x", 2)
		tomorrow := func() time.Time { return time.Now().Add(25 * time.Hour) }
		for want, r := range map[error]RestoreOptions{
			storage.ErrCorrupt: {Archive: bytes.NewReader(whole[:len(whole)-9]), Replace: true},
			ErrBackupTooOld:    {Source: archive, Replace: true, MaxAge: backup.DefaultMaxAge, Now: tomorrow},
			ErrStoreExists:     {Source: archive},
		} {
			r.DataDir = o.DataDir
			if _, err := RestoreWith(t.Context(), r); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		}
		closeNode(t, n)
		if n = open(t, o); consumed(t, n, "x") != 3 {
			t.Fatal("a refused backup replaced the store")
		}

		if r, err := RestoreWith(t.Context(), RestoreOptions{Source: archive, DataDir: o.DataDir, Replace: true}); err != nil || !r.Pending {
			t.Fatal(r, err)
		}
		if _, err := Open(t.Context(), o); !errors.Is(err, storage.ErrLocked) {
			t.Fatalf("a second process took the store from the running one: %v", err)
		}
		closeNode(t, n)
		aside := filepath.Join(o.DataDir, "store.set-aside-*")
		if n = open(t, o); consumed(t, n, "x") != 1 {
			t.Error("the backup did not replace the store")
		}
		if kept, err := filepath.Glob(aside); err != nil || len(kept) != 1 {
			t.Errorf("old stores: %v, %v", kept, err)
		}
	})
}

func TestEveryNodeReportsTheScheduledBackups(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		blocked := filepath.Join(t.TempDir(), "target")
		if err := os.WriteFile(blocked, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		var nodes []*Node
		for _, name := range []string{"a", "b"} {
			o := peered(t, name, nodes...)
			o.Backups = Backups{To: blocked, Interval: time.Second}
			nodes = append(nodes, open(t, o))
		}
		const newest = "clawd_backup_last_success_timestamp_seconds"
		for _, n := range nodes {
			eventually(t, "the failure is reported", func() bool { return healthOf(n, health.ReasonBackup).Detail != "" })
			if got, exists := gaugesOf(t, n, newest)[""]; got != 0 || !exists {
				t.Errorf("without a backup: %v, %v", got, exists)
			}
		}
		began := float64(time.Now().Unix())
		if err := os.Remove(blocked); err != nil {
			t.Fatal(err)
		}
		for _, n := range nodes {
			eventually(t, "a backup is reported", func() bool {
				return gaugesOf(t, n, newest)[""] >= began && healthOf(n, health.ReasonBackup).Detail == ""
			})
		}
		archive, err := backup.Newest(t.Context(), blocked)
		if err := errors.Join(err, Restore(archive, t.TempDir(), nil)); err != nil {
			t.Error(err)
		}
	})
}

// Earlier versions wrote no time into the manifest.
func TestTheAgeOfABackupWithoutATime(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := open(t, peered(t, "a"))
		consume(t, n, "x", 1)
		settle(t, n)
		r := RestoreOptions{Source: filepath.Join(t.TempDir(), "backup"), DataDir: t.TempDir(), MaxAge: backup.DefaultMaxAge}
		if _, err := n.store.BackupAt(r.Source, time.Time{}); err != nil {
			t.Fatal(err)
		}
		r.Now = func() time.Time { return time.Now().Add(25 * time.Hour) }
		if _, err := RestoreWith(t.Context(), r); !errors.Is(err, ErrBackupTooOld) {
			t.Errorf("after 25 hours: %v", err)
		}
		r.Now = func() time.Time { return time.Now().Add(23 * time.Hour) }
		if _, err := RestoreWith(t.Context(), r); err != nil {
			t.Errorf("after 23 hours: %v", err)
		}
	})
}

func TestABackupHasTheCallsBeforeIt(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		o.FlushInterval = 10 * time.Second
		n := openReady(t, o)
		consume(t, n, "bot", 7)
		archive := archiveOf(t, n)
		consume(t, n, "bot", 2)
		directory := filepath.Join(t.TempDir(), "backup")
		if _, err := n.public().Backup(t.Context(), directory); err != nil {
			t.Fatal(err)
		}
		for source, want := range map[string]uint64{archive: 7, directory: 9} {
			o := peered(t, "restored")
			if _, err := RestoreWith(t.Context(), RestoreOptions{Source: source, DataDir: o.DataDir, NewCluster: true}); err != nil {
				t.Fatal(err)
			}
			if got := consumed(t, openReady(t, o), "bot"); got != want {
				t.Errorf("%s has %d tokens, want %d", filepath.Base(source), got, want)
			}
		}
	})
}
