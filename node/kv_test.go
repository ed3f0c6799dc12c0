package node

import (
	"errors"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/virtual"
)

func put(key, value string) api.Put {
	return api.Put{Tenant: api.DefaultTenant, Key: key, Value: []byte(value), ContentType: "text/plain"}
}

// Two nodes may write a key at the same instant. The loser must not get the entity tag of the winning value.
func TestWritesOfTwoNodesAtTheSameInstantHaveDifferentTags(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		start := time.Now().Truncate(time.Millisecond)
		writeAt := func(name string) (version string) {
			var passed atomic.Int64
			o := peered(t, name)
			o.Now = func() time.Time { return start.Add(time.Duration(passed.Load())) }
			n := open(t, o)
			waitReady(t, n)
			// Each idle page counts on within a millisecond that stands still, so the write comes late in a new one.
			passed.Store(int64(time.Second + 999*time.Microsecond))
			written, err := n.public().PutKey(t.Context(), put("k", "of "+name))
			if err != nil {
				t.Fatal(err)
			}
			return written.Version
		}
		first, second := writeAt("a"), writeAt("b")
		instant, _, _ := strings.Cut(first, "-")
		if !strings.HasPrefix(second, instant) || first == second {
			t.Errorf("versions %s and %s, want one instant and two writers", first, second)
		}
	})
}

func TestResetAndDeleteReachTheOtherNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		b := open(t, peered(t, "b"))
		waitReady(t, a, b)
		consume(t, a, "x", 600)
		consume(t, a, "y", 600)
		joined, err := b.public().Join(t.Context(), []string{a.GossipAddr()}) // at run time
		if err != nil || joined != 1 {
			t.Fatalf("joined %d, %v", joined, err)
		}
		meet(t, a, b)
		agree(t, a, b)
		if consume(t, b, "x", 600) {
			t.Fatal("b does not know what a admitted")
		}
		if err := b.public().ResetAgent(t.Context(), api.DefaultTenant, "x"); err != nil {
			t.Fatal(err)
		}
		if err := b.public().DeleteAgent(t.Context(), api.DefaultTenant, "y"); err != nil {
			t.Fatal(err)
		}
		agree(t, a, b)
		for _, n := range []*Node{a, b} {
			x, err := n.public().Explain(t.Context(), check("x", 0))
			if err != nil || x.Level != 1000 || x.Consumed != 600 {
				t.Errorf("%s: after a reset %+v, %v", n.Name(), x, err)
			}
			y, err := n.public().Explain(t.Context(), check("y", 0))
			if err != nil || y.Level != 1000 || y.Consumed != 0 {
				t.Errorf("%s: after a deletion %+v, %v", n.Name(), y, err)
			}
		}
		if _, err := b.public().Join(t.Context(), []string{"127.0.0.1:1"}); !errors.Is(err, api.ErrUnprocessable) {
			t.Errorf("joining nobody: %v", err)
		}
	})
}

func TestABackupStartsANodeWithTheSameTotals(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		a := open(t, o)
		waitReady(t, a)
		consume(t, a, "x", 7)
		settle(t, a)
		backup := filepath.Join(t.TempDir(), "backup")
		status, made := call[wire.BackupResponse](t, http.MethodPost, a.HTTPAddr(), "/v1/backup", wire.BackupRequest{Directory: backup})
		if status/100 != 2 || made.Files == 0 || made.Bytes == 0 {
			t.Fatalf("backup answered %d %+v", status, made)
		}
		if status, _ := call[wire.Problem](t, http.MethodPost, a.HTTPAddr(), "/v1/backup", wire.BackupRequest{Directory: backup}); status != http.StatusConflict {
			t.Errorf("a second backup to one place answered %d", status)
		}
		if status, _ := call[wire.Problem](t, http.MethodPost, a.HTTPAddr(), "/v1/backup", wire.BackupRequest{Directory: "relative"}); status != http.StatusBadRequest {
			t.Errorf("a backup to a relative path answered %d", status)
		}
		if status, p := call[wire.Problem](t, http.MethodPost, a.HTTPAddr(), "/v1/backup", wire.BackupRequest{Directory: filepath.Join(backup, "backup.json", "x")}); status != http.StatusUnprocessableEntity {
			t.Errorf("a backup to where none can be answered %d %s", status, p.Detail)
		}
		consume(t, a, "x", 1)
		closeNode(t, a)
		if err := Restore(backup, o.DataDir, nil); !errors.Is(err, storage.ErrNotEmpty) {
			t.Errorf("a restore over data: %v", err)
		}
		o.DataDir = t.TempDir()
		if err := Restore(backup, o.DataDir, nil); err != nil {
			t.Fatal(err)
		}
		a = open(t, o)
		waitReady(t, a)
		if got := consumed(t, a, "x"); got != 7 {
			t.Errorf("the restored node says %d, want 7", got)
		}
	})
}

// TestWhatASyncPolicyTookIsGivenBackWhenTheDiskRefuses checks that a call that returns an error consumes nothing.
func TestWhatASyncPolicyTookIsGivenBackWhenTheDiskRefuses(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		disk := storage.NewMemory()
		o := peered(t, "a")
		o.tuning.openStore = onto(disk)
		n := open(t, o)
		waitReady(t, n)
		putPolicy(t, n, ratelimit.Sync)
		p := n.public()
		disk.Inject(func(op storage.Op) error {
			if op.Kind == storage.OpApply {
				return storage.ErrFull
			}
			return nil
		})
		if _, err := p.Consume(t.Context(), check("one", 5), nil); !errors.Is(err, api.ErrUnavailable) {
			t.Errorf("%v", err)
		}
		for _, atomic := range []bool{false, true} {
			qs := checks(check("two", 5), check("three", 5))
			if _, err := p.ConsumeBatch(t.Context(), qs, atomic, nil, make([]api.Decision, 2)); !errors.Is(err, api.ErrUnavailable) {
				t.Errorf("atomic %v: %v", atomic, err)
			}
		}
		disk.Inject(nil)
		settle(t, n)
		for _, agent := range []string{"one", "two", "three"} {
			a, err := p.Explain(t.Context(), check(agent, 0))
			if err != nil || a.Level != 1_000_000 || a.Consumed != a.Refunded {
				t.Errorf("%s: level %d, consumed %d, refunded %d, %v", agent, a.Level, a.Consumed, a.Refunded, err)
			}
		}
	})
}

// Nothing is written afterwards, so the engine has no reason of its own to compact.
func TestDeletedAndExpiredValuesLeaveTheDiskOfAnIdleNode(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(t *testing.T, n *Node, key string) error{
		"deleted": func(t *testing.T, n *Node, key string) error {
			return n.public().DeleteKey(t.Context(), api.DefaultTenant, key, api.Condition{})
		},
		"expired": func(t *testing.T, n *Node, key string) error {
			return n.public().ExpireKey(t.Context(), api.DefaultTenant, key, time.Now().Add(time.Second))
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				const values, size = 64, 1 << 20
				o := peered(t, "a")
				n := openReady(t, o)
				value, random := make([]byte, size), rand.NewChaCha8([32]byte{})
				for i := range values {
					_, _ = random.Read(value) // it never fails
					if _, err := n.public().PutKey(t.Context(), put(strconv.Itoa(i), string(value))); err != nil {
						t.Fatal(err)
					}
				}
				closeNode(t, n)
				n = openReady(t, o)
				eventually(t, "the values are in tables", func() bool { return tableBytes(o) >= values*size })
				for i := range values {
					if err := end(t, n, strconv.Itoa(i)); err != nil {
						t.Fatal(err)
					}
				}
				eventually(t, "the space is free", func() bool { return tableBytes(o) < values*size/2 })
			})
		})
	}
}

// tableBytes returns the size of the store without its log.
func tableBytes(o Options) (sum int64) {
	tables, _ := filepath.Glob(filepath.Join(datadir.Store(o.DataDir), "*.sst"))
	for _, table := range tables {
		if info, err := os.Stat(table); err == nil { // a compaction may have removed it
			sum += info.Size()
		}
	}
	return sum
}
