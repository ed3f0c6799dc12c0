package node

import (
	"crypto/tls"
	"fmt"
	"net/http"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/listener"
	"github.com/openclaw/clawd/internal/pki"
)

// loadPeerCertificate loads the certificate of this node and the authority of the cluster.
func (n *Node) loadPeerCertificate() error {
	n.loadOwnerSecret()
	return n.loadPeerTLS()
}

func (n *Node) loadPeerTLS() (err error) {
	if !n.options.PeerTLS.Used() {
		return nil
	}
	if n.peerCerts, err = listener.LoadCertificates(n.options.PeerTLS, n.peerConfig); err != nil {
		return err
	}
	n.client.Certs = n.peerCerts
	if !n.options.Edge.Enabled { // an edge node has no identity
		n.certified, err = peering.NodeOf(n.peerCerts.Config.Load())
	}
	return err
}

// peerConfig is the TLS configuration of both ends of a connection between nodes. A renewed
// certificate must name the same node.
func (n *Node) peerConfig(f TLSFiles) (*tls.Config, error) {
	pair, err := f.Pair()
	if err != nil {
		return nil, err
	}
	pool, err := f.Authorities()
	if err != nil {
		return nil, err
	}
	conf := &tls.Config{
		Certificates: []tls.Certificate{pair}, RootCAs: pool,
		ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert,
		MinVersion: tls.VersionTLS13, NextProtos: []string{"http/1.1"}, Time: n.clock.Date,
	}
	if n.options.Edge.Enabled && pki.IsEdge(pair.Leaf) {
		return conf, nil
	}
	id, err := peering.NodeOf(conf)
	if err == nil && n.certified != 0 && id != n.certified {
		err = fmt.Errorf("tls: %s: %w: it was issued to node %s, this is %s", f.Cert, ErrOtherIdentity, id, n.certified)
	}
	return conf, err
}

// protectSnapshot sends the store to nodes only. If the owner secret authenticates nodes, unsigned
// requests of the same user are accepted while a member of version 19c2791 sends them. But a proxy
// of that user could forward the plain GET of another user.
func (n *Node) protectSnapshot(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, signed := api.PeerOf(r.Context())
		if n.client.Auth != nil && !signed && r.URL.Path == "/v1/snapshot" && r.Header.Get("Accept") != wire.ContentTypeMerge &&
			n.started() == nil {
			api.Refuse(w, fmt.Errorf("%w: only a node may read a snapshot: %w", api.ErrForbidden, peering.ErrNotSigned))
			return
		}
		h.ServeHTTP(w, r)
	})
}

// refuseForgotten rejects all requests of forgotten members: to forget a node revokes its
// certificate. Without a configured secret or certificates, it rejects requests for other host
// names instead, which a web page may have caused. Then all nodes belong to the same user, and a
// forgotten one may load the state, which shows it that it was forgotten.
func (n *Node) refuseForgotten(h http.Handler) http.Handler {
	if n.peerCerts == nil && len(n.options.PeerSecret) == 0 {
		return api.OnlyHosts(n.hosts(n.bound.peer), n.protectSnapshot(h))
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		peer, known := api.PeerOf(r.Context())
		if known && n.started() == nil {
			if id, err := crdt.ParseNodeID(peer); err != nil || n.replica.Peers.IsForgotten(id) {
				api.Refuse(w, fmt.Errorf("%w: this cluster has forgotten node %s", api.ErrGone, peer))
				return
			}
		}
		h.ServeHTTP(w, r)
	})
}

// confirmAddress answers requests for peering.AddressPath and passes all others to h.
func (n *Node) confirmAddress(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != peering.AddressPath {
			h.ServeHTTP(w, r)
			return
		}
		if is := r.URL.Query().Get("is"); is != n.advertise.peer && is != n.bound.peer {
			w.WriteHeader(http.StatusMisdirectedRequest)
			return
		}
		w.WriteHeader(http.StatusOK)
	})
}
