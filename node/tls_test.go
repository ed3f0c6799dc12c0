package node

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/test/virtual"
)

// selfSigned writes a certificate for 127.0.0.1 and its key, and returns a pool
// that trusts it.
func selfSigned(t *testing.T, f TLSFiles, serial int64) *x509.CertPool {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(serial), Subject: pkix.Name{CommonName: "node"}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	for path, content := range map[string][]byte{f.Cert: cert, f.Key: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: raw})} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(cert)
	return pool
}

func filesIn(t *testing.T) TLSFiles {
	dir := t.TempDir()
	return TLSFiles{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
}

// The same calls over TLS by HTTP/1.1 and HTTP/2, and after the certificate was
// replaced under the running node.
func TestTLSIsServedAndReloaded(t *testing.T) {
	t.Parallel()
	o := peered(t, "a")
	o.TLS, o.AdminAddr = filesIn(t), "127.0.0.1:0"
	pool := selfSigned(t, o.TLS, 1)
	n := open(t, o)
	waitReady(t, n)
	for _, http2 := range []bool{false, true} {
		protocols := new(http.Protocols)
		protocols.SetHTTP1(!http2)
		protocols.SetHTTP2(http2)
		scraper := &http.Client{Timeout: patience, Transport: &http.Transport{DialContext: dialContext, TLSClientConfig: &tls.Config{RootCAs: pool}, Protocols: protocols}}
		resp, err := scraper.Get("https://" + n.AdminAddr() + "/livez")
		if err != nil {
			t.Fatalf("the admin listener, HTTP/2 %v: %v", http2, err)
		}
		_ = resp.Body.Close()
		scraper.CloseIdleConnections()
	}
	call := func(pool *x509.CertPool, http2 bool) (string, string, error) {
		protocols := new(http.Protocols)
		protocols.SetHTTP1(!http2)
		protocols.SetHTTP2(http2)
		transport := &http.Transport{DialContext: dialContext, TLSClientConfig: &tls.Config{RootCAs: pool}, Protocols: protocols}
		defer transport.CloseIdleConnections()
		client := &http.Client{Transport: transport, Timeout: patience}
		var texts []string
		proto := ""
		for _, path := range []string{"/v1/agents/x/consume", "/v1/agents/x/consume?tokens=0"} {
			resp, err := client.Post("https://"+n.HTTPAddr()+path, "application/json", strings.NewReader(`{"tokens":1}`))
			if err != nil {
				return "", "", err
			}
			body, err := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if err != nil {
				return "", "", err
			}
			proto = resp.Proto
			texts = append(texts, resp.Status+" "+string(body[:20]))
		}
		return proto, strings.Join(texts, "|"), nil
	}
	first, texts, err := call(pool, false)
	if err != nil || first != "HTTP/1.1" {
		t.Fatal(first, err)
	}
	second, same, err := call(pool, true)
	if err != nil || second != "HTTP/2.0" || same != texts {
		t.Errorf("%s %v: %s, over HTTP/1.1 %s", second, err, same, texts)
	}
	both, err := tls.Dial("tcp", n.HTTPAddr(), &tls.Config{RootCAs: pool, NextProtos: []string{"h2", "http/1.1"}})
	if err != nil {
		t.Fatal(err)
	}
	if chosen := both.ConnectionState().NegotiatedProtocol; chosen != "http/1.1" {
		t.Errorf("a program that offers both protocols gets %s, which has no fast path", chosen)
	}
	_ = both.Close()
	old, err := tls.Dial("tcp", n.HTTPAddr(), &tls.Config{RootCAs: pool, MaxVersion: tls.VersionTLS11, MinVersion: tls.VersionTLS10}) //nolint:gosec // it must be refused
	if err == nil {
		_ = old.Close()
		t.Error("TLS 1.1 is spoken")
	}
	if err := os.WriteFile(n.options.TLS.Cert, []byte("half a file"), 0o600); err != nil {
		t.Fatal(err)
	}
	if n.Reload() == nil {
		t.Error("a broken certificate was taken")
	}
	if _, _, err := call(pool, false); err != nil {
		t.Errorf("the old certificate is gone: %v", err)
	}
	renewed := selfSigned(t, n.options.TLS, 2)
	if err := n.Reload(); err != nil {
		t.Fatal(err)
	}
	if _, _, err := call(renewed, false); err != nil {
		t.Errorf("the new certificate: %v", err)
	}
	if _, _, err := call(pool, false); err == nil {
		t.Error("the old certificate is still shown")
	}
}

func TestListenersBeyondLoopbackNeedProtection(t *testing.T) {
	t.Parallel()
	secret := bytes.Repeat([]byte{1}, 32)
	files := TLSFiles{Cert: "c", Key: "k"}
	for _, c := range []struct {
		why  string
		o    Options
		want bool
	}{
		{"plain http", Options{HTTPAddr: "0.0.0.0:1"}, false},
		{"tls", Options{HTTPAddr: "0.0.0.0:1", TLS: files}, true},
		{"tls elsewhere", Options{HTTPAddr: "0.0.0.0:1", TLSElsewhere: true}, true},
		{"plain admin", Options{AdminAddr: "0.0.0.0:1"}, false},
		{"peers without a secret", Options{PeerAddr: "0.0.0.0:1", TLS: files}, false},
		{"peers with one", Options{PeerAddr: "0.0.0.0:1", PeerSecret: secret}, true},
		{"a short one", Options{PeerAddr: "0.0.0.0:1", PeerSecret: secret[:31]}, false},
		{"gossip without a key", Options{GossipAddr: "0.0.0.0:1"}, false},
		{"insecure", Options{HTTPAddr: "0.0.0.0:1", PeerAddr: "0.0.0.0:2", GossipAddr: "0.0.0.0:3", Insecure: true}, true},
		{"half of tls", Options{TLS: TLSFiles{Cert: "c"}}, false},
		{"an authority alone", Options{TLS: TLSFiles{ClientCA: "c"}}, false},
	} {
		if err := c.o.Validate(); (err == nil) != c.want {
			t.Errorf("%s: %v", c.why, err)
		}
	}
}

// Nodes with one secret converge. They reject a caller without it, and a member may push only in its own name.
func TestPeersAuthenticate(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		secret := bytes.Repeat([]byte{9}, 32)
		o := peered(t, "a")
		o.PeerSecret = secret
		a := open(t, o)
		o = peered(t, "b", a)
		o.PeerSecret = secret
		b := open(t, o)
		waitReady(t, a, b)
		admin := firstKey(t, a)
		eventually(t, "b knows a's key", func() bool { return b.admits(admin.Key) })

		resp, err := http.Get("http://" + a.PeerAddr() + "/v1/digest")
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusForbidden {
			t.Errorf("an unsigned call: %d", resp.StatusCode)
		}
		forger := peering.NewClient(testNetwork, new(membership.ClusterID), peering.NewAuth(secret, time.Now))
		defer forger.Close()
		forger.Auth.Self = 4711
		page := b.replica.Peers.IdlePage(b.now())
		if _, err := forger.Merge(t.Context(), a.asPeer(), onePage(page)); err == nil {
			t.Error("a member pushed in the name of another")
		}
		wantPushAccepted(t, b, a)
	})
}

// push returns a peer's answer to a page. A timeout is no answer, so the push is then repeated.
func push(t *testing.T, from, to *Node, frames []byte) (err error) {
	t.Helper()
	eventually(t, "the peer answers a push", func() bool {
		_, err = from.client.Merge(t.Context(), to.asPeer(), frames)
		return !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, os.ErrDeadlineExceeded)
	})
	return err
}

// wantPushAccepted pushes an idle page in a node's own name. The page can overtake the node's last rows, so a gap is repeated.
func wantPushAccepted(t *testing.T, from, to *Node) {
	t.Helper()
	eventually(t, "the page follows the rows before it", func() bool {
		err := push(t, from, to, onePage(from.replica.Peers.IdlePage(from.now())))
		if err != nil && !errors.Is(err, api.ErrGap) {
			t.Fatalf("%s pushes in its own name: %v", from.Name(), err)
		}
		return err == nil
	})
}

func onePage(p *antientropy.Page) []byte { return peering.Frames(p)[0] }
