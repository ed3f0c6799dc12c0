package peering

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/replication"
)

// ClusterIdentity creates, adopts and stores the id of the cluster.
//
// Two clusters with the same name would merge as soon as a node of one gets an address
// that the other knows, since gossip tries the addresses of failed members again. So each
// cluster has an id, and nodes of clusters with different ids reject each other.
//
// The id is the node id of the first member. That member alone creates it, once all
// members that it knows have been its peers for MinAge; all others adopt it from a
// member. An id that each node derived for itself, or that was created while a member was
// missing, could differ within one cluster and split it.
//
// A node without an id can join any cluster: a new one, one that has always been alone,
// one that starts on a backup, and one with the data of release 0.1.0. The exception
// is a cluster that began with a backup, which only nodes without data of their own may join.
type ClusterIdentity struct {
	membership.ClusterID
	Exchange *Exchange
	Name     string // of the cluster
	File     string
	MinAge   time.Duration

	completeSince int64 // mono ns since which all members are alive, 0 if one is missing
}

// Load reads the id that the node adopted in an earlier run. It does not apply
// to a store that was created or restored since.
func (c *ClusterIdentity) Load(newStore bool) error {
	if newStore {
		if err := os.Remove(c.File); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove the id of the former cluster: %w", err)
		}
		return nil
	}
	text, err := os.ReadFile(c.File)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the cluster id: %w", err)
	}
	id, err := crdt.ParseNodeID(strings.TrimSpace(string(text)))
	if err != nil {
		return fmt.Errorf("%s: invalid cluster id; run 'clawd data reset-cluster-id', and the node adopts the id of its cluster again: %w", c.File, err)
	}
	c.Value.Store(uint64(id))
	return nil
}

// Adopt makes the node a member of the cluster with an id.
func (c *ClusterIdentity) Adopt(id crdt.NodeID) {
	if id == 0 || !c.Value.CompareAndSwap(0, uint64(id)) {
		return
	}
	if err := os.WriteFile(c.File, []byte(id.String()+"\n"), 0o600); err != nil {
		c.Exchange.Log.Warn("the cluster id is not stored: after a restart, the node can join another cluster", "error", err)
	}
	c.Exchange.Log.Info("member of a cluster", "cluster", c.Name, "id", id)
	c.Exchange.Membership.Announce(c.Exchange.Phase)
}

// Follow adopts the id of the cluster, or creates it if this node is the first member. One goroutine calls it at an interval.
func (c *ClusterIdentity) Follow(now crdt.Instant) {
	if c.Get() != 0 {
		return
	}
	id := crdt.NodeID(0)
	peers := c.Exchange.Peers.Alive()
	for _, m := range peers {
		if m.ClusterID != 0 && (id == 0 || m.ClusterID < id) {
			id = m.ClusterID
		}
	}
	if id != 0 {
		c.Adopt(id)
		return
	}
	if !leadsComplete(c.Exchange.Replica.Peers.Members(now), peers) {
		c.completeSince = 0
		return
	}
	if c.completeSince == 0 {
		c.completeSince = now.Mono
	}
	if time.Duration(now.Mono-c.completeSince) >= c.MinAge {
		c.Adopt(c.Exchange.Replica.Node.ID)
	}
}

// leadsComplete reports whether there are other members, all of them are live peers, and this node has the smallest id. A member
// that only gossip lists may have the id of the cluster already, but this node adopts an id only from a peer.
func leadsComplete(members []replication.MemberInfo, peers []membership.Member) bool {
	self, others := crdt.NodeID(0), 0
	for i := range members {
		if members[i].Self {
			self = members[i].Node
		}
	}
	for i := range members {
		m := &members[i]
		if m.Self || m.Gone != "" {
			continue
		}
		isPeer := slices.ContainsFunc(peers, func(p membership.Member) bool { return p.Node == m.Node })
		if !isPeer || m.State != replication.PeerAlive || m.Node < self {
			return false
		}
		others++
	}
	return others > 0
}

// admitsWithoutID reports whether a restored cluster answers a node without an id. An empty node only loads the state. A member of
// the cluster that wrote the backup must not learn that it is forgotten here.
func (c *ClusterIdentity) admitsWithoutID(r *http.Request) bool {
	if r.Method != http.MethodGet || r.URL.Path == streamPath {
		return false
	}
	peer, _ := api.PeerOf(r.Context())
	id, err := crdt.ParseNodeID(peer)
	return err != nil || c.Exchange.Started() != nil || !c.Exchange.Replica.Peers.IsForgotten(id)
}

// RejectOthers protects the data where a node of another cluster is not known from
// gossip, or was accepted by a node without an id.
func (c *ClusterIdentity) RejectOthers(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if text := r.Header.Get(FieldClusterID); text != "" {
			if id, err := crdt.ParseNodeID(text); err == nil && c.Differs(id) {
				api.Refuse(w, fmt.Errorf("%w: %w", api.ErrForbidden, c.Refusal(id)))
				return
			}
		} else if membership.IsRestoredID(c.Get()) && !c.admitsWithoutID(r) {
			api.Refuse(w, fmt.Errorf("%w: %w", api.ErrForbidden, c.Refusal(0)))
			return
		}
		h.ServeHTTP(w, r)
	})
}
