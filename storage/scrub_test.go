package storage

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/openclaw/clawd/crdt"
)

func filesWith(t *testing.T, dir string, text []byte) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if content, _ := os.ReadFile(filepath.Join(dir, e.Name())); bytes.Contains(content, text) {
			names = append(names, e.Name())
		}
	}
	return names
}

func TestAScrubRemovesAValueThatWasDeletedUnderAnOpenView(t *testing.T) {
	for _, c := range []struct{ neighbours, size int }{{60, 64}, {0, 64}, {60, 256 << 10}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			dir := t.TempDir()
			s, err := OpenPebble(dir, Options{})
			must(err)
			var seq uint64
			keyOf := func(name string) string {
				return crdt.RegisterKey{Space: crdt.SpaceKV, Tenant: "t", Name: name}.Encode()
			}
			put := func(name string, value []byte) {
				seq++
				b := NewBatch()
				b.PutRegister(keyOf(name), crdt.Register{Value: value, Deleted: value == nil, Version: crdt.HLC(seq), Writer: 1, Origin: 1, Seq: seq})
				if value == nil {
					b.DeleteLargeValue(keyOf(name))
				}
				must(s.Commit(b, true))
			}
			for i := range c.neighbours {
				put(fmt.Sprint("a", i), []byte("kept"))
			}
			secret := make([]byte, c.size)
			_, _ = rand.Read(secret)
			put("a30x", secret)
			must(s.Scrub(t.Context()))

			view, err := s.View()
			must(err)
			put("a30x", nil)
			must(s.Scrub(t.Context()))
			if r, _, err := view.Register(keyOf("a30x")); err != nil || !bytes.Equal(r.Value, secret) {
				t.Errorf("the view has lost its value: %v", err)
			}
			must(view.Close())
			must(s.Scrub(t.Context()))

			for i := range c.neighbours {
				if r, _, err := s.Register(keyOf(fmt.Sprint("a", i))); err != nil || string(r.Value) != "kept" {
					t.Errorf("a%d is %q: %v", i, r.Value, err)
				}
			}
			mustClose(t, s)
			if names := filesWith(t, dir, secret[8:40]); len(names) > 0 {
				t.Errorf("the deleted value is in %v", names)
			}
		})
	}
}
