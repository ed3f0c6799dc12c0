package peering

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/net/listener"
	"github.com/openclaw/clawd/internal/net/pki"
)

// NodeOf returns the node that the certificate of a TLS configuration names.
func NodeOf(c *tls.Config) (crdt.NodeID, error) {
	if pki.IsEdge(c.Certificates[0].Leaf) {
		return 0, errors.New("tls: the certificate is for edge nodes: start with --role edge, or issue one for a full node: clawd ca issue NAME")
	}
	id, err := pki.NodeOf(c.Certificates[0].Leaf)
	if err != nil {
		return 0, fmt.Errorf("tls: the certificate %w; issue one with: clawd ca issue NAME", err)
	}
	return crdt.ParseNodeID(id)
}

type connKey struct{}

// WithConn adds the connection of a request to its context. The HTTP server gets decrypted connections
// and does not know their certificates. Without TLS, the user at the other end can matter.
func WithConn(ctx context.Context, c net.Conn) context.Context {
	if t, ok := c.(*listener.TLSConn); ok {
		return context.WithValue(ctx, connKey{}, t)
	}
	return context.WithValue(ctx, connKey{}, &otherEnd{conn: c})
}

var errNoCertificate = fmt.Errorf("%w: the certificate names no node of this cluster", api.ErrForbidden)

// RequireCertificate adds the node that the client certificate names to the context of a request. The
// handshake has verified that the authority of the cluster issued it.
func RequireCertificate(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		cert := certificateOf(r)
		if cert == nil {
			api.Refuse(w, errNoCertificate)
			return
		}
		id, err := pki.NodeOf(cert)
		if err != nil {
			api.Refuse(w, errNoCertificate)
			return
		}
		h.ServeHTTP(w, r.WithContext(api.WithPeer(r.Context(), id)))
	})
}

// RequireEdgeCertificate is RequireCertificate for the route of edge nodes. They may also have the certificate of a node.
func RequireEdgeCertificate(h http.Handler) http.Handler {
	nodes := RequireCertificate(h)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if cert := certificateOf(r); cert != nil && pki.IsEdge(cert) {
			h.ServeHTTP(w, r)
			return
		}
		nodes.ServeHTTP(w, r)
	})
}

// certificateOf returns the verified client certificate of a request, or nil.
func certificateOf(r *http.Request) *x509.Certificate {
	conn, ok := r.Context().Value(connKey{}).(*listener.TLSConn)
	if !ok {
		return nil
	}
	if chains := conn.Secure.ConnectionState().VerifiedChains; len(chains) > 0 {
		return chains[0][0]
	}
	return nil
}
