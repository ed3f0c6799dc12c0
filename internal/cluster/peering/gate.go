package peering

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
)

// Gate decides which authenticated callers may use the peer listener.
type Gate struct {
	// Hosts are the names of the listener if neither a secret nor certificates are configured, and otherwise nil.
	Hosts       *api.Hosts
	Started     func() error
	IsForgotten func(crdt.NodeID) bool // only after the start
}

// RefuseForgotten rejects all requests of forgotten members: to forget a node revokes its
// certificate. Without a configured secret or certificates, it rejects requests for other host
// names instead, which a web page may have caused. Then all nodes belong to the same user, and a
// forgotten one may load the state, which shows it that it was forgotten.
func (g Gate) RefuseForgotten(h http.Handler) http.Handler {
	if g.Hosts != nil {
		return api.OnlyHosts(g.Hosts, h)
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

// RefuseOutdated rejects all requests of members that run a release before the previous one. Pushes
// and pulls are checked once more, because a stream outlasts its request, and because only their
// content names the sender in a cluster without credentials.
func (x *Exchange) RefuseOutdated(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		peer, _ := api.PeerOf(r.Context())
		if id, err := crdt.ParseNodeID(peer); err == nil && x.Started() == nil {
			if err := x.refuseOutdated(id); err != nil {
				api.Refuse(w, err)
				return
			}
		}
		h.ServeHTTP(w, r)
	})
}

// refuseOutdated returns an error that the outdated node writes to its log.
func (x *Exchange) refuseOutdated(node crdt.NodeID) error {
	for _, m := range x.Membership.Outdated() {
		if m.Node == node {
			cause := membership.DescribeOutdated([]membership.Member{m})
			return fmt.Errorf("%w: %w: start %s with the version of the other members", api.ErrForbidden, cause, m.Name)
		}
	}
	return nil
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
