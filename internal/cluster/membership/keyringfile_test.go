package membership

import (
	"bytes"
	"encoding/base64"
	"log/slog"
	"os"
	"testing"
)

func gossipKey(b byte) []byte { return bytes.Repeat([]byte{b}, 32) }

// The keys with which a node starts depend on its earlier and its current configuration.
func TestKeyringOnDisk(t *testing.T) {
	dir := t.TempDir()
	log := slog.New(slog.DiscardHandler)
	primary := func(key []byte) []byte {
		t.Helper()
		ring, err := OpenKeyring(dir, key, log)
		if err != nil {
			t.Fatal(err)
		}
		return ring.GetPrimaryKey()
	}
	if ring, err := OpenKeyring(dir, nil, log); ring != nil || err != nil {
		t.Errorf("no key: %v %v", ring, err)
	}
	if !bytes.Equal(primary(gossipKey(1)), gossipKey(1)) {
		t.Error("a new directory does not begin with the key it is told")
	}
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(KeyringFile(dir), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	rotated := `["` + base64.StdEncoding.EncodeToString(gossipKey(2)) + `","` + base64.StdEncoding.EncodeToString(gossipKey(1)) + `"]`
	write(rotated)
	if !bytes.Equal(primary(gossipKey(1)), gossipKey(2)) {
		t.Error("the rotated key is forgotten")
	}
	for _, damaged := range []string{"", "[", `["short"]`, rotated[:30]} {
		write(damaged)
		if !bytes.Equal(primary(gossipKey(1)), gossipKey(1)) {
			t.Errorf("damaged: %q", damaged)
		}
	}
	write(rotated)
	if !bytes.Equal(primary(gossipKey(3)), gossipKey(3)) {
		t.Error("the key the operator has put in the file does not count")
	}
	if !bytes.Equal(primary(gossipKey(1)), gossipKey(1)) {
		t.Error("a ring of other days is back")
	}
}
