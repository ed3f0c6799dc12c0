package node

import (
	"crypto/rand"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/format/textfile"
	"github.com/openclaw/clawd/test/virtual"
)

// A node with an admin key file always requires a key. The key in the file works from the start, can create others, and
// becomes invalid when it is removed from the file.
func TestAdminKeyFile(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		draw := func() access.Secret {
			s, err := access.NewSecret(rand.Reader)
			if err != nil {
				t.Fatal(err)
			}
			return s
		}
		first, second := draw(), draw()
		o := peered(t, "a")
		o.AdminKeyFile = filepath.Join(t.TempDir(), "admin.key")
		write := func(content string) {
			t.Helper()
			if err := os.WriteFile(o.AdminKeyFile, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		for want, content := range map[string]string{
			"line 2": "# ours\n" + first.Reveal() + "x\n", "0 keys": "# nothing\n", "1 to 16": strings.Repeat(first.Reveal()+"\n", 17),
			"is larger than": strings.Repeat(" ", textfile.MaxValue+1),
		} {
			write(content)
			if err := refused(t, o); !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), first.Reveal()[21:]) {
				t.Errorf("%s: %v", want, err)
			}
		}
		write("# ours\n" + first.Reveal() + "\r\n")
		n := open(t, o)
		waitReady(t, n)
		if n.admits("") || !n.admits(first.Reveal()) || n.admits(second.Reveal()) {
			t.Error("not exactly the key of the file is admitted")
		}
		by, _ := n.guard.Identify([]byte(first.Reveal()), access.Remote, 0)
		made, err := n.service.Admin.CreateAPIKey(t.Context(), by, wire.NewAPIKey{Role: "consumer", Tenant: "acme"})
		if err != nil || made.CreatedBy != first.ID() {
			t.Fatalf("%+v %v", made, err)
		}
		write(second.Reveal())
		if err := n.Reload(); err != nil {
			t.Fatal(err)
		}
		if n.admits(first.Reveal()) || !n.admits(second.Reveal()) || !n.admits(made.Key) {
			t.Error("the file was not read again")
		}
		write(first.Fingerprint().String())
		if err := n.Reload(); err != nil || !n.admits(first.Reveal()) || n.admits(second.Reveal()) {
			t.Errorf("the fingerprint of a key does not make it valid: %v", err)
		}
		write("\xef\xbb\xbf\"" + second.Reveal() + "\"\r\n")
		if err := n.Reload(); err != nil {
			t.Error(err)
		}
		write("nonsense")
		if n.Reload() == nil || !n.admits(second.Reveal()) {
			t.Error("a broken file took the key away")
		}
		resp, err := http.Get("http://" + n.HTTPAddr() + "/v1/agents")
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusUnauthorized {
			t.Errorf("without a key: %d", resp.StatusCode)
		}
	})
}

// A cluster whose only administrator has a key from a file does not accept the
// administrators of a node that joins it.
func TestAFileAdminSupersedesThoseOfANewMember(t *testing.T) {
	t.Parallel()
	secret, err := access.NewSecret(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "admin.key")
	if err := os.WriteFile(file, []byte(secret.Fingerprint().String()), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, sameFile := range map[string]bool{"another administrator": false, "the same administrator": true} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				o := peered(t, "a")
				o.AdminKeyFile = file
				cluster := open(t, o)
				waitReady(t, cluster)
				eventually(t, "the cluster knows its administrator", func() bool { return cluster.guard.HasFileAdmin(cluster.id.node.String()) })
				<-time.After(time.Second) // The older of the two keeps its administrators.

				o = peered(t, "b")
				alone := open(t, o)
				waitReady(t, alone)
				stray := firstKey(t, alone)
				closeNode(t, alone)
				o.Registry, o.Join = nil, []string{cluster.GossipAddr()}
				if sameFile {
					o.AdminKeyFile = file
				}
				joined := open(t, o)
				waitReady(t, joined)
				for _, n := range []*Node{cluster, joined} {
					eventually(t, "the key of the new member is valid only with the same administrator", func() bool {
						_, known := n.guard.Key(stray.ID)
						return n.guard.HasFileAdmin(cluster.id.node.String()) && known == sameFile && n.admits(stray.Key) == sameFile && !n.admits("")
					})
				}
			})
		})
	}
}
