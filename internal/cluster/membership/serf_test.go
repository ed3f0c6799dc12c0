package membership

import (
	"bytes"
	"encoding/base64"
	"log/slog"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/net/network"
)

// These tests fail if Serf or memberlist changes something that it does not document, and that this package relies on.

var firstKey = bytes.Repeat([]byte{1}, 32)

func openAlone(t *testing.T, dir string) (m *Membership, addr string) {
	t.Helper()
	transport, err := Listen(t.Context(), network.System{}, "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	m, err = Open(Config{
		Name: "a", Cluster: "main", ClusterID: new(ClusterID), Dir: dir, Key: firstKey, Transport: transport,
		Tags:          Tags{Cluster: ClusterHash("main"), Node: 7, Run: 8, Phase: "ready", HTTP: "127.0.0.1:1", Peer: "127.0.0.1:2", Revision: Revision},
		ProbeInterval: time.Second, ForgetAfter: time.Hour, Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	return m, transport.Addr()
}

func TestLookupReadsTheMembersOfARealSerf(t *testing.T) {
	m, addr := openAlone(t, t.TempDir())
	members, err := Lookup(t.Context(), network.System{}, "main", firstKey, addr)
	if err != nil || len(members) != 1 || members[0].Node != 7 || members[0].Peer != "127.0.0.1:2" {
		t.Errorf("Lookup returns %+v, %v", members, err)
	}
	if listed := m.Serf.Members(); len(listed) != 1 {
		t.Errorf("the lookup has become a member: %+v", listed)
	}
}

func TestTheKeyringFileOfARealSerfIsRead(t *testing.T) {
	dir, secondKey := t.TempDir(), bytes.Repeat([]byte{2}, 32)
	m, _ := openAlone(t, dir)
	text := base64.StdEncoding.EncodeToString(secondKey)
	if _, err := m.Serf.KeyManager().InstallKey(text); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Serf.KeyManager().UseKey(text); err != nil {
		t.Fatal(err)
	}
	keyring, err := OpenKeyring(dir, firstKey, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(keyring.GetPrimaryKey(), secondKey) || len(keyring.GetKeys()) != 2 {
		t.Errorf("the next start has the keys %x", keyring.GetKeys())
	}
}
