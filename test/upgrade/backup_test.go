//go:build upgrade

package upgrade

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/openclaw/clawd/test/cluster"
)

func TestTheLastReleaseRestoresABackupWithTheAuditLog(t *testing.T) {
	before, now := binaries(t, lastRelease(t))
	f, ctx := cluster.New(now, t.TempDir()), within(t)
	t.Cleanup(func() { end(t, f) })
	n, err := f.Add("a")
	must(t, err)
	must(t, f.StartAll(ctx))
	must(t, failure(n.Client.KV.Increment(ctx, "count", 1)))
	body, err := n.Client.BackupArchive(ctx)
	must(t, err)
	content, err := io.ReadAll(body)
	must(t, err)
	must(t, body.Close())
	archive := filepath.Join(t.TempDir(), "backup.tar.gz")
	must(t, os.WriteFile(archive, content, 0o600))
	must(t, n.Stop())

	n.SetBinary(before)
	n.SetDataDir(filepath.Join(t.TempDir(), "restored"))
	runIn(t, t.TempDir(), nil, before, "restore", archive, "--data-dir", n.DataDir())
	must(t, n.Start(ctx))
	must(t, failure(n.Client.KV.Get(ctx, "count")))
}
