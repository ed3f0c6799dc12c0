package node

import (
	"bytes"
	"encoding/base64"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/clawd/test/rawstore"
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
	err := rawstore.Each(filepath.Join(dir, "data"), func(key, value []byte) {
		if contains(key, text) || contains(value, text) {
			keys = append(keys, string(key))
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

// contains also finds a text inside of bytes that JSON has encoded in base64, at each of the three possible offsets.
func contains(content []byte, text string) bool {
	for skipped := range 3 {
		whole := text[skipped : len(text)-(len(text)-skipped)%3]
		if bytes.Contains(content, base64.StdEncoding.AppendEncode(nil, []byte(whole))) {
			return true
		}
	}
	return bytes.Contains(content, []byte(text))
}

// filesWith returns the files of a node's directory whose bytes contain a text.
func filesWith(t *testing.T, n *Node, text string) (paths []string) {
	t.Helper()
	dir := os.DirFS(n.options.DataDir)
	err := fs.WalkDir(dir, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := fs.ReadFile(dir, path)
		if contains(content, text) {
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
