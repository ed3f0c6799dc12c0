package peering

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
)

// Gate decides which authenticated callers may use the peer listener.
type Gate struct {
	// Hosts are the names of the listener if neither a secret nor certificates are configured, and otherwise nil.
	Hosts       *api.Hosts
	Auth        *Auth
	Started     func() error
	IsForgotten func(crdt.NodeID) bool // only after the start
}

// protectSnapshot sends the store to nodes only. If the owner secret authenticates nodes, unsigned
// requests of the same user are accepted while a member of version 19c2791 sends them. But a proxy
// of that user could forward the plain GET of another user.
func (g Gate) protectSnapshot(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, signed := api.PeerOf(r.Context())
		isPlainGet := r.URL.Path == "/v1/snapshot" && r.Header.Get("Accept") != wire.ContentTypeMerge
		lacksSignature := g.Auth != nil && !signed
		if lacksSignature && isPlainGet && g.Started() == nil {
			api.Refuse(w, fmt.Errorf("%w: only a node may read a snapshot: %w", api.ErrForbidden, ErrNotSigned))
			return
		}
		h.ServeHTTP(w, r)
	})
}

// RefuseForgotten rejects all requests of forgotten members: to forget a node revokes its
// certificate. Without a configured secret or certificates, it rejects requests for other host
// names instead, which a web page may have caused. Then all nodes belong to the same user, and a
// forgotten one may load the state, which shows it that it was forgotten.
func (g Gate) RefuseForgotten(h http.Handler) http.Handler {
	if g.Hosts != nil {
		return api.OnlyHosts(g.Hosts, g.protectSnapshot(h))
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		peer, known := api.PeerOf(r.Context())
		if known && g.Started() == nil {
			if id, err := crdt.ParseNodeID(peer); err != nil || g.IsForgotten(id) {
				api.Refuse(w, fmt.Errorf("%w: this cluster has forgotten node %s", api.ErrGone, peer))
				return
			}
		}
		h.ServeHTTP(w, r)
	})
}

// ConfirmAddress answers requests for AddressPath and passes all others to h.
func ConfirmAddress(h http.Handler, own ...string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != AddressPath {
			h.ServeHTTP(w, r)
			return
		}
		if !slices.Contains(own, r.URL.Query().Get("is")) {
			w.WriteHeader(http.StatusMisdirectedRequest)
			return
		}
		w.WriteHeader(http.StatusOK)
	})
}
