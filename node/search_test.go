package node

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
)

// placesWith returns the key spaces of a node's store, and the other files of its directory, that contain a text.
func placesWith(t *testing.T, n *Node, text string) []string {
	t.Helper()
	found := map[string]bool{}
	for _, key := range recordsWith(t, n, text) {
		found[spaceOfRecord(key)] = true
	}
	for _, path := range filesWith(t, n, text) {
		if first, _, _ := strings.Cut(path, "/"); first != "store" {
			found["file "+strings.TrimRight(strings.TrimSuffix(first, ".jsonl"), ".-0123456789")] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// spaceOfRecord returns a name such as "store r/p" for the registers of policies, and "store t/" for timers.
func spaceOfRecord(key string) string {
	switch key[:2] {
	case "r/":
		return "store r/" + key[2:3]
	case "b/":
		return "store b/" + key[2:3]
	}
	return "store " + key[:2]
}

// recordsWith searches a copy of a node's store with Pebble's own reader, which misses no key space.
func recordsWith(t *testing.T, n *Node, text string) (keys []string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "copy")
	if _, err := n.replica.Node.Store.Backup(dir); err != nil {
		t.Fatal(err)
	}
	db, err := pebble.Open(filepath.Join(dir, "data"), &pebble.Options{ReadOnly: true, Logger: quietPebble{}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	records, err := db.NewIter(nil)
	if err != nil {
		t.Fatal(err)
	}
	for records.First(); records.Valid(); records.Next() {
		if bytes.Contains(records.Key(), []byte(text)) || bytes.Contains(records.Value(), []byte(text)) {
			keys = append(keys, string(records.Key()))
		}
	}
	if err := records.Close(); err != nil {
		t.Fatal(err)
	}
	return keys
}

type quietPebble struct{}

func (quietPebble) Infof(string, ...any)                {}
func (quietPebble) Errorf(string, ...any)               {}
func (quietPebble) Fatalf(format string, values ...any) { panic(fmt.Sprintf(format, values...)) }

// filesWith returns the files of a node's directory whose bytes contain a text.
func filesWith(t *testing.T, n *Node, text string) (paths []string) {
	t.Helper()
	dir := os.DirFS(n.options.DataDir)
	err := fs.WalkDir(dir, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := fs.ReadFile(dir, path)
		if bytes.Contains(content, []byte(text)) {
			paths = append(paths, path)
		}
		if os.IsNotExist(err) { // The store has just deleted it.
			return nil
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return paths
}
