//go:build unix

package node

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/test/virtual"
)

func TestFilesThatAreCopiedBackBreakTheSeal(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		if datadir.SealIntact(dir) {
			t.Error("a directory without a seal counts as sealed")
		}
		if err := datadir.WriteSeal(dir, "run"); err != nil || !datadir.SealIntact(dir) {
			t.Fatalf("a new seal is broken (%v)", err)
		}
		eventually(t, "the same content, written in place, breaks the seal", func() bool { // the clock of files advances in ticks
			return os.WriteFile(filepath.Join(dir, "origin.start"), []byte("run"), 0o600) == nil && !datadir.SealIntact(dir)
		})
	})
}

func TestAnOriginWithoutIdentityKeepsItsRightsAndGetsOne(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		n, err := Open(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		waitReady(t, n)
		putStrict(t, n, 10, n)
		closeNode(t, n)
		if err := os.WriteFile(filepath.Join(o.DataDir, "origin"), []byte("false true\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		upgraded := open(t, o)
		waitReady(t, upgraded)
		text, err := os.ReadFile(filepath.Join(o.DataDir, "origin"))
		if !consume(t, upgraded, "x", 1) || err != nil || string(text) == "false true\n" {
			t.Errorf("the node has no rights, or its origin is still %q (%v)", text, err)
		}
	})
}
