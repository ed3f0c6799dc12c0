//go:build unix

package node

import (
	"os"
	"testing"
)

func TestFilesThatAreCopiedBackBreakTheSeal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if sealIntact(dir) {
		t.Error("a directory without a seal counts as sealed")
	}
	if err := writeSeal(dir, "run"); err != nil || !sealIntact(dir) {
		t.Fatalf("a new seal is broken (%v)", err)
	}
	eventually(t, "the same content, written in place, breaks the seal", func() bool { // the clock of files advances in ticks
		return os.WriteFile(startFile(dir), []byte("run"), 0o600) == nil && !sealIntact(dir)
	})
}

func TestAnOriginWithoutIdentityKeepsItsRightsAndGetsOne(t *testing.T) {
	t.Parallel()
	o := peered(t, "a")
	n, err := Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	waitReady(t, n)
	putStrict(t, n, 10, n)
	closeNode(t, n)
	if err := os.WriteFile(originFile(o.DataDir), []byte("false true\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	upgraded := open(t, o)
	waitReady(t, upgraded)
	text, err := os.ReadFile(originFile(o.DataDir))
	if !consume(t, upgraded, "x", 1) || err != nil || string(text) == originWithoutIdentity {
		t.Errorf("the node has no rights, or its origin is still %q (%v)", text, err)
	}
}
