// Package credentials keeps the certificates and admin keys of a running node in step with their files.
package credentials

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/net/listener"
	"github.com/openclaw/clawd/internal/net/pki"
)

// ErrOtherIdentity reports that the node's certificate was issued to another node.
var ErrOtherIdentity = errors.New("the certificate is another node's")

// Files are the credentials that a node reads from files. The node sets the settings and its parts, and then calls Load.
type Files struct {
	AdminKeyFile string
	PeerTLS      listener.TLSFiles
	IsEdge       bool

	Guard  *access.Guard
	Health *health.Status
	Now    func() time.Time // for intervals
	Date   func() time.Time
	Log    *slog.Logger

	Public    *listener.Certificates // nil without TLS
	Peer      *listener.Certificates // nil without an authority of the cluster
	Certified crdt.NodeID            // the node that Peer names; 0 = none
}

// Load reads the admin keys, the node's certificate for its peers, and the authority of the cluster.
func (f *Files) Load() error {
	return errors.Join(f.LoadPeer(), f.loadAdminKeys())
}

// LoadPeer sets Peer and Certified.
func (f *Files) LoadPeer() (err error) {
	if !f.PeerTLS.Used() {
		return nil
	}
	f.Peer, err = listener.LoadCertificates(f.PeerTLS, f.peerConfig)
	if err != nil || f.IsEdge { // An edge node has no identity.
		return err
	}
	f.Certified, err = peering.NodeOf(f.Peer.Config.Load())
	return err
}

// LoadPublic sets Public.
func (f *Files) LoadPublic(files listener.TLSFiles) (err error) {
	f.Public, err = listener.LoadCertificates(files, listener.PublicConfig)
	return err
}

// AreUsed reports whether there is anything to Watch.
func (f *Files) AreUsed() bool { return f.Public != nil || f.Peer != nil || f.AdminKeyFile != "" }

// peerConfig is the TLS configuration of both ends of a connection between nodes. A renewed
// certificate must name the same node.
func (f *Files) peerConfig(files listener.TLSFiles) (*tls.Config, error) {
	pair, err := files.Pair()
	if err != nil {
		return nil, err
	}
	pool, err := files.Authorities()
	if err != nil {
		return nil, err
	}
	conf := &tls.Config{
		Certificates: []tls.Certificate{pair}, RootCAs: pool,
		ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert,
		MinVersion: tls.VersionTLS13, NextProtos: []string{"http/1.1"}, Time: f.Date,
	}
	if f.IsEdge && pki.IsEdge(pair.Leaf) {
		return conf, nil
	}
	id, err := peering.NodeOf(conf)
	if err == nil && f.Certified != 0 && id != f.Certified {
		err = fmt.Errorf("tls: %s: %w: it was issued to node %s, this is %s", files.Cert, ErrOtherIdentity, id, f.Certified)
	}
	return conf, err
}
