//go:build system && root

package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/cluster"
)

// withDocuments returns a node on a disk of 1 GiB, with documents of 1 MB.
func withDocuments(t *testing.T, documents int) *cluster.Node {
	t.Helper()
	_, nodes := startedOnMountPoints(t, "a")
	n := nodes[0]
	for i := range documents {
		must(t, putDocument(t.Context(), n, fmt.Sprintf("documents/%03d", i)))
	}
	must(t, n.Stop()) // so that no log is left to free
	must(t, n.Start(within(t, patience)))
	return n
}

func putDocument(ctx context.Context, n *cluster.Node, key string) error {
	value := make([]byte, 1_000_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // it never fails
	_, err := n.Client.KV.Put(ctx, key, value, client.PutOptions{})
	return err
}

func freeMiB(t *testing.T, n *cluster.Node) int {
	t.Helper()
	free, err := storage.FreeBytes(n.DataDir())
	must(t, err)
	return int(free >> 20)
}

// fillUpTo lets another file take all but some space.
func fillUpTo(t *testing.T, n *cluster.Node, mib int) {
	t.Helper()
	other, err := os.OpenFile(filepath.Join(n.DataDir(), "other"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	must(t, err)
	for zeros := make([]byte, 1<<20); freeMiB(t, n) > mib; {
		_, err := other.Write(zeros)
		must(t, err)
	}
	must(t, other.Close())
}

func writeLittle(ctx context.Context, n *cluster.Node) error {
	_, err := n.Client.KV.Put(ctx, "probe", []byte("1"), client.PutOptions{})
	return err
}

// The two tests take turns, because each has 1 GiB of memory as its disk.
func TestFreeingSpaceNeedsLittleSpace(t *testing.T) {
	t.Parallel()
	t.Run("85 percent full", func(t *testing.T) {
		documents := shortly(700, 400)
		n := withDocuments(t, documents)
		fillUpTo(t, n, 153)
		for i := range documents {
			if i%5 < 2 {
				must(t, n.Client.KV.Delete(t.Context(), fmt.Sprintf("documents/%03d", i), ""))
			}
		}
		must(t, cluster.Until(within(t, patience), func(ctx context.Context) error {
			must(t, writeLittle(ctx, n))
			if free := freeMiB(t, n); free < 153+documents/5 {
				return fmt.Errorf("%d MiB are free", free)
			}
			return nil
		}))
		if strings.Contains(n.Log(), "no space left") {
			t.Error(n.Log())
		}
	})
	t.Run("full", func(t *testing.T) {
		n := withDocuments(t, 150)
		must(t, n.Kill())
		must(t, os.RemoveAll(filepath.Join(n.DataDir(), "store", "BALLAST")))
		fillUpTo(t, n, 0)
		if err := n.Start(within(t, patience)); err == nil || !strings.Contains(n.Log(), "no space left to open") {
			t.Fatalf("a start without any space: %v", err)
		}
		must(t, os.Remove(filepath.Join(n.DataDir(), "other")))
		fillUpTo(t, n, 64)
		must(t, n.Start(within(t, patience)))
		must(t, cluster.Until(within(t, patience), func(ctx context.Context) error {
			if writeLittle(ctx, n) == nil {
				return errors.New("the node still writes")
			}
			return nil
		}))
		for i := range 60 { // these must not keep the deletion from fitting
			if err := putDocument(t.Context(), n, fmt.Sprint("refused/", i)); !errors.Is(err, client.ErrUnavailable) {
				t.Fatalf("a write to a full disk: %v", err)
			}
		}
		_, err := n.Client.KV.DeletePrefix(t.Context(), "documents/")
		must(t, err)
		must(t, cluster.Until(within(t, patience), func(ctx context.Context) error { return writeLittle(ctx, n) }))
	})
}
