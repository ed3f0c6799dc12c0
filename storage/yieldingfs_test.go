package storage

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestOnlyWritesOfTablesYield(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]int{"000001.sst": 1, "000002.blob": 1, "000003.log": 0, "MANIFEST-000004": 0} {
		yields := 0
		fsys := yieldingFS{vfs.NewMem(), func() { yields++ }}
		if err := writeFile(fsys, name, []byte("data")); err != nil {
			t.Fatal(err)
		}
		if data, err := readFile(fsys, name); string(data) != "data" || yields != want {
			t.Errorf("%s: read %q, %v after %d yields, want %d", name, data, err, yields, want)
		}
	}
}
