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
