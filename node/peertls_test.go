package node

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/net/pki"
	"github.com/openclaw/clawd/test/virtual"
)

// authority is a cluster's, with its files in a directory.
type authority struct {
	t   *testing.T
	dir string
	*pki.Authority
}

func newAuthority(t *testing.T) *authority {
	t.Helper()
	a, err := pki.NewAuthority("clawd", time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := pki.AuthorityFiles(dir).Create(&a.Pair); err != nil {
		t.Fatal(err)
	}
	return &authority{t, dir, a}
}

// issue writes a certificate and returns its files.
func (a *authority) issue(r pki.Request) TLSFiles {
	a.t.Helper()
	if r.Life == 0 {
		r.Life = time.Hour
	}
	pair, err := a.Issue(r, time.Now())
	if err != nil {
		a.t.Fatal(err)
	}
	f := pki.FilesOf(filepath.Join(a.dir, pki.NewNodeID()), r.Name)
	if err := f.Create(pair); err != nil {
		a.t.Fatal(err)
	}
	return TLSFiles{Cert: f.Cert, Key: f.Key, ClientCA: pki.AuthorityFiles(a.dir).Cert}
}

func (a *authority) node(name, id string) TLSFiles {
	return a.issue(pki.Request{Name: name, Purpose: pki.ForNode, Node: id})
}

// Three nodes with certificates of one authority converge, each under the identity in its certificate. They reject a
// push in another node's name, and any caller without a node certificate.
func TestPeersWithCertificates(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		ca := newAuthority(t)
		ids := []string{"00000000000000a1", "00000000000000b2", "00000000000000c3"}
		var nodes []*Node
		for i, name := range []string{"a", "b", "c"} {
			o := peered(t, name, nodes...)
			o.PeerTLS = ca.node(name, ids[i])
			nodes = append(nodes, open(t, o))
		}
		a, b, c := nodes[0], nodes[1], nodes[2]
		waitReady(t, nodes...)
		meet(t, nodes...)
		for i, n := range nodes {
			if n.ID().String() != ids[i] {
				t.Errorf("node %s, its certificate names %s", n.ID(), ids[i])
			}
		}
		consume(t, a, "x", 3)
		consume(t, b, "x", 4)
		for _, n := range nodes {
			eventually(t, "all is known everywhere", func() bool { return consumed(t, n, "x") == 7 })
		}

		page := b.replica.Peers.IdlePage(b.now())
		if err := push(t, c, a, onePage(page)); !errors.Is(err, api.ErrForbidden) {
			t.Errorf("c pushed in the name of b: %v", err)
		}
		wantPushAccepted(t, b, a)
		if _, err := c.client.Pull(t.Context(), a.asPeer(), b.replica.Peers.PullRequest(b.now()).Append(nil)); !errors.Is(err, api.ErrForbidden) {
			t.Errorf("c acknowledged in the name of b: %v", err)
		}
		wrong := a.asPeer()
		wrong.Node = b.ID()
		if _, err := c.client.Digest(t.Context(), wrong); err == nil {
			t.Error("a answered for b")
		}

		foreign := newAuthority(t)
		for why, conf := range map[string]*tls.Config{
			"no certificate":      {},
			"another authority's": ca.clientOf(foreign.node("x", ids[1])),
			"a server's":          ca.clientOf(ca.issue(pki.Request{Name: "w", Purpose: pki.ForServer, Hosts: []string{"w.example"}})),
			"a client's":          ca.clientOf(ca.issue(pki.Request{Name: "ops", Purpose: pki.ForClient})),
			"an expired one's":    ca.clientOf(ca.expired("old", ids[1])),
			"TLS 1.2":             ca.clientOf(ca.node("x", ids[1])),
		} {
			if why == "TLS 1.2" {
				conf.MaxVersion = tls.VersionTLS12
			}
			if status := ca.ask(conf, a); status == http.StatusOK {
				t.Errorf("%s: admitted", why)
			}
		}
		if status := ca.ask(ca.clientOf(ca.node("x", ids[1])), a); status != http.StatusOK {
			t.Errorf("b's own, issued anew: %d", status)
		}
		if resp, err := http.Get("http://" + a.PeerAddr() + "/v1/digest"); err == nil {
			_ = resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				t.Error("plain HTTP is answered")
			}
		}

		// Forgetting a node revokes its certificate, whatever it asks.
		closeNode(t, b)
		eventually(t, "a knows that b is gone", func() bool {
			_, err := a.public().Forget(t.Context(), wire.ForgetRequest{Member: "b"})
			return err == nil
		})
		if status := ca.ask(ca.clientOf(ca.node("x", ids[1])), a); status != http.StatusGone {
			t.Errorf("a forgotten node: %d", status)
		}
	})
}

func (a *authority) expired(name, id string) TLSFiles {
	a.t.Helper()
	r := pki.Request{Name: name, Purpose: pki.ForNode, Node: id, Life: time.Minute}
	pair, err := a.Issue(r, time.Now().Add(-2*time.Minute))
	if err != nil {
		a.t.Fatal(err)
	}
	f := pki.FilesOf(filepath.Join(a.dir, "expired"), name)
	if err := f.Create(pair); err != nil {
		a.t.Fatal(err)
	}
	return TLSFiles{Cert: f.Cert, Key: f.Key}
}

// clientOf trusts the authority and shows a certificate.
func (a *authority) clientOf(f TLSFiles) *tls.Config {
	a.t.Helper()
	pair, err := tls.LoadX509KeyPair(f.Cert, f.Key)
	if err != nil {
		a.t.Fatal(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{pair}}
}

// ask makes a call of the peer listener; 0 is no answer.
func (a *authority) ask(conf *tls.Config, n *Node) int {
	conf.RootCAs = x509.NewCertPool()
	conf.RootCAs.AddCert(a.Cert)
	conf.ServerName = pki.NodeName(n.ID().String())
	transport := &http.Transport{DialContext: dialContext, TLSClientConfig: conf}
	defer transport.CloseIdleConnections()
	resp, err := (&http.Client{Transport: transport, Timeout: patience}).Get("https://" + n.PeerAddr() + "/v1/digest")
	if err != nil {
		return 0
	}
	_, _ = io.Copy(io.Discard, resp.Body)
	_ = resp.Body.Close()
	return resp.StatusCode
}

// A data directory and a certificate belong together; a renewed certificate is
// taken while the node runs, another node's is not.
func TestACertificateIsAnIdentity(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		ca := newAuthority(t)
		const id, other = "00000000000000a1", "00000000000000b2"
		o := peered(t, "a")
		o.PeerTLS = ca.node("a", id)
		n := open(t, o)
		waitReady(t, n)
		overwrite := func(with TLSFiles) {
			t.Helper()
			for from, to := range map[string]string{with.Cert: o.PeerTLS.Cert, with.Key: o.PeerTLS.Key} {
				content, err := os.ReadFile(from)
				if err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(to, content, 0o600); err != nil {
					t.Fatal(err)
				}
			}
		}
		before := n.credentials.Peer.Config.Load()
		overwrite(ca.node("a", other))
		if err := n.Reload(); !errors.Is(err, ErrOtherIdentity) || n.credentials.Peer.Config.Load() != before {
			t.Errorf("another node's certificate: %v", err)
		}
		overwrite(ca.node("a", id))
		if err := n.Reload(); err != nil || n.credentials.Peer.Config.Load() == before {
			t.Errorf("a renewed certificate: %v", err)
		}
		closeNode(t, n)

		o.Registry = nil
		o.PeerTLS = ca.node("a", other)
		if err := refused(t, o); !errors.Is(err, ErrOtherIdentity) || !strings.Contains(err.Error(), "--node "+id) {
			t.Errorf("%v", err)
		}
		o.PeerTLS = ca.issue(pki.Request{Name: "ops", Purpose: pki.ForClient})
		if err := refused(t, o); !strings.Contains(err.Error(), "clawd ca issue") {
			t.Errorf("%v", err)
		}
	})
}

// A certificate does not make an empty directory the node that lost its disk.
func TestALostDiskNeedsANewCertificate(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		ca := newAuthority(t)
		o := peered(t, "a")
		o.PeerTLS = ca.node("a", "00000000000000a1")
		a := open(t, o)
		o = peered(t, "b", a)
		o.PeerTLS = ca.node("b", "00000000000000b2")
		b := open(t, o)
		waitReady(t, a, b)
		meet(t, a, b)
		consume(t, b, "x", 3)
		eventually(t, "a knows", func() bool { return consumed(t, a, "x") == 3 })
		settle(t, a)
		closeNode(t, b)

		o.DataDir, o.Registry = t.TempDir(), nil
		n, err := Open(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		select {
		case <-n.Done():
		case <-time.After(patience):
			t.Error("it serves")
		}
		if err := n.Close(t.Context()); !errors.Is(err, ErrOtherIdentity) || !strings.Contains(err.Error(), "ca issue") {
			t.Errorf("%v", err)
		}
		o.Registry = nil
		if err := refused(t, o); !errors.Is(err, ErrForgotten) || !strings.Contains(err.Error(), "ca issue") {
			t.Errorf("a second attempt: %v", err)
		}
		o.PeerTLS = ca.node("b", "00000000000000b3")
		o.Name = "b2"
		fresh := open(t, o)
		select {
		case <-fresh.Done():
			t.Fatal("it does not start with a new certificate, either")
		case <-fresh.Ready():
		case <-time.After(patience):
			t.Fatal("not ready")
		}
	})
}
