package node

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/virtual"
)

func TestARestoredNodeServesNoKeyWhoseTombstoneHasEnded(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const keys = 500 // With this many deletions, a node ends their tombstones within seconds.
		options := func(name string, join ...*Node) Options {
			o := withRedis(t, name, join...)
			o.tuning.collectInterval = 100 * time.Millisecond
			return o
		}
		has := func(n *Node, key string) bool {
			_, err := n.replica.KV.Get(n.now(), api.DefaultTenant, key)
			if err != nil && !errors.Is(err, errkind.NotFound) {
				t.Fatal(err)
			}
			return err == nil
		}
		a := open(t, options("a"))
		waitReady(t, a)
		c := dialRedis(t, a)
		set, del := "MSET stays v", "DEL"
		for i := range keys {
			set += fmt.Sprintf(" k%03d v", i)
			del += fmt.Sprintf(" k%03d", i)
		}
		c.do(set)

		disk, o := storage.NewMemory(), options("b", a)
		start := func() *Node {
			o.tuning.openStore = onto(disk)
			n := open(t, o)
			waitReady(t, n)
			return n
		}
		b := start()
		meet(t, a, b)
		eventually(t, "the copy of the store is complete", func() bool {
			unfinished, err := storage.ImportUnfinished(b.store)
			return err == nil && !unfinished && has(b, "stays")
		})
		closeNode(t, b)
		backup := disk.Clone()
		disk = disk.Clone()
		b = start()
		c.do(del)
		eventually(t, "the tombstones end", func() bool {
			found, err := a.store.HasRegister("k" + api.DefaultTenant + "\x00k100")
			return err == nil && !found
		})
		closeNode(t, b)

		disk = backup
		o.SyncWait = patience
		b = start()
		for i := range keys {
			if key := fmt.Sprintf("k%03d", i); has(a, key) || has(b, key) {
				t.Fatalf("%s is back: on a %v, on b %v", key, has(a, key), has(b, key))
			}
		}
		if !has(b, "stays") || b.replica.KV.MissedDeletions() {
			t.Error("the restored node has lost a key, or is still catching up")
		}
		c.do("SET later v")
		eventually(t, "the restored node receives writes again", func() bool { return has(b, "later") })
	})
}
