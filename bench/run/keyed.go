package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/net/pki"
	"github.com/openclaw/clawd/test/process"
)

// keyedNode is a node as it runs in production: it needs an API key, and may speak TLS.
type keyedNode struct {
	*node
	key       string
	authority string // the file of the authority that has issued its certificate
	checkAddr string
}

// startKeyed starts a node with a check listener, and stores the policies of the benchmark.
func (b *bench) startKeyed(ctx context.Context, encrypted bool) (*keyedNode, error) {
	nodes, err := b.startKeyedNodes(ctx, encrypted, 1)
	if err != nil {
		return nil, err
	}
	return nodes[0], nil
}

// startKeyedNodes is startKeyed for a cluster.
func (b *bench) startKeyedNodes(ctx context.Context, encrypted bool, count int) (nodes []*keyedNode, err error) {
	dir := b.dir("secrets")
	keyFile, issued := filepath.Join(dir, "admin.key"), pki.FilesOf(dir, "tls")
	for _, args := range [][]string{
		{"ca", "init", "--dir", dir},
		{"ca", "issue", "tls", "--dir", dir, "--out", dir, "--for", "server", "--host", "127.0.0.1"},
		{"key", "new", "--out", keyFile},
	} {
		if out, err := exec.CommandContext(ctx, b.clawd, args...).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("clawd %s: %w: %s", strings.Join(args, " "), err, out)
		}
	}
	key, err := os.ReadFile(keyFile)
	if err != nil {
		return nil, err
	}
	join := ""
	for i := range count {
		n := &keyedNode{key: strings.TrimSpace(string(key)), authority: pki.AuthorityFiles(dir).Cert}
		if n.checkAddr, err = process.FreeAddr(); err != nil {
			return nil, err
		}
		if n.node, err = b.newNode(fmt.Sprint("n", i+1), join, b.dir("data")); err != nil {
			return nil, err
		}
		n.argv = append(n.argv, "--admin-key-file", keyFile, "--check-addr", n.checkAddr)
		if encrypted {
			n.argv = append(n.argv, "--tls-cert-file", issued.Cert, "--tls-key-file", issued.Key)
			n.url = strings.Replace(n.url, "http:", "https:", 1)
		}
		if err := n.connect(); err != nil {
			return nil, err
		}
		if err := n.start(ctx); err != nil {
			return nil, err
		}
		nodes = append(nodes, n)
		join = nodes[0].gossip
	}
	return nodes, nodes[0].prepare(ctx)
}

// connect gives the node its Go client, and an HTTP client on the same connections.
func (n *keyedNode) connect() (err error) {
	if n.Client, err = n.newClient(client.Options{MaxRetries: -1}); err != nil {
		return err
	}
	n.http = &http.Client{Transport: withKey{n.key, n.Options().HTTPClient.Transport.(*http.Transport)}}
	return nil
}

// newClient returns a Go client with its default transport, which trusts the node's authority as it would by SSL_CERT_FILE.
func (n *keyedNode) newClient(o client.Options) (*client.Client, error) {
	o.APIKey = n.key
	c, errClient := client.New(n.url, o)
	authority, err := pki.ReadCert(n.authority)
	if err := errors.Join(errClient, err); err != nil {
		return nil, err
	}
	transport := c.Options().HTTPClient.Transport.(*http.Transport)
	if transport.TLSClientConfig == nil {
		transport.TLSClientConfig = new(tls.Config)
	}
	transport.TLSClientConfig.RootCAs = x509.NewCertPool()
	transport.TLSClientConfig.RootCAs.AddCert(authority)
	return c, nil
}

// withKey adds an API key to each request.
type withKey struct {
	key  string
	next http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (t withKey) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+t.key)
	return t.next.RoundTrip(r)
}
