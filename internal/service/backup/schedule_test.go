package backup

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// runNodes runs the schedules of three nodes for a time of the bubble, and returns how many backups each has written.
func runNodes(t *testing.T, dir string, d time.Duration, broken func(rank int) bool) (written [3]int, failures int64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	var nodes sync.WaitGroup
	var failed atomic.Int64
	for rank := range written {
		s := &Schedule{
			Settings: Settings{To: dir, Interval: time.Hour, Retention: 5 * time.Hour}, Cluster: "main",
			Rank: func() int { return rank }, Now: time.Now, Log: slog.New(slog.DiscardHandler), OnNewest: func(Archive) {},
			OnResult: func(err error) {
				if err != nil {
					failed.Add(1)
				}
			},
			Write: func(_ context.Context, w io.Writer) error {
				if _, err := io.WriteString(w, "data"); err != nil || broken(rank) {
					return errors.New("broken")
				}
				written[rank]++
				return nil
			},
		}
		nodes.Go(func() { s.Run(ctx) })
	}
	nodes.Wait()
	return written, failed.Load()
}

func files(t *testing.T, dir string) int {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	return len(entries)
}

func TestOneNodeWritesEachBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, healthy := t.TempDir(), func(int) bool { return false }
		kept := []string{"notes.txt", Name("main-2", time.Now().Add(-99*time.Hour)), Name("main", time.Now().Add(9999*time.Hour))}
		for _, name := range kept {
			if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if written, _ := runNodes(t, dir, 10*time.Hour+30*time.Minute, healthy); written != [3]int{11, 0, 0} {
			t.Errorf("the nodes wrote %v", written)
		}
		if got := files(t, dir); got != 6+len(kept) {
			t.Errorf("%d files, want the backups of five hours and %q", got, kept)
		}
		if written, _ := runNodes(t, dir, 10*time.Minute, healthy); written != [3]int{} {
			t.Errorf("after a restart, the nodes wrote %v", written)
		}
		time.Sleep(1000 * time.Hour) // of the bubble
		if written, _ := runNodes(t, dir, 30*time.Minute, healthy); written != [3]int{1, 0, 0} || files(t, dir) != 5+len(kept) {
			t.Errorf("after a long pause, the nodes wrote %v and kept %d files", written, files(t, dir))
		}
	})
}

func TestTheNextNodeStepsIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		written, failures := runNodes(t, dir, 3*time.Hour, func(rank int) bool { return rank == 0 })
		if written != [3]int{0, 3, 0} || failures == 0 || files(t, dir) != 3 {
			t.Errorf("the nodes wrote %v, reported %d failures and left %d files", written, failures, files(t, dir))
		}
	})
}

func TestSettingsAreChecked(t *testing.T) {
	for s, valid := range map[Settings]bool{
		{}: true, {To: "s3://bucket"}: true, {To: "s3://bucket/a/b/"}: true, {To: "/backups"}: true,
		{RestoreFrom: "s3://bucket/a.tar.gz"}: true,
		{To: "backups"}:                       false, {To: "s3://"}: false, {To: "s3://Bucket/a"}: false, {To: "s3://bucket/a/../b"}: false,
		{To: "gs://bucket"}:                 false,
		{RestoreFrom: "s3://bucket/prefix"}: false, {Interval: time.Millisecond}: false, {Retention: time.Minute}: false,
	} {
		complaints := 0
		s.WithDefaults().Check(func(string, ...any) { complaints++ })
		if (complaints == 0) != valid {
			t.Errorf("%+v: %d complaints", s, complaints)
		}
	}
}
