package client

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/format/wirejson"
)

// The types of package wire, under the names that callers use.
type (
	ClusterInfo = wire.Cluster
	Member      = wire.Member
	Forgotten   = wire.ForgetResponse
	HealthInfo  = wire.Health
	HealthCheck = wire.HealthCheck
	BackupInfo  = wire.BackupResponse
	GossipKeys  = wire.GossipKeys
	GossipKey   = wire.GossipKey
	Pulse       = wire.Pulse
)

// Cluster reads and changes the membership from the view of the node.
type Cluster struct{ t *transport }

// Get returns all members, including the node itself.
func (c *Cluster) Get(ctx context.Context) (ClusterInfo, error) {
	var out ClusterInfo
	return out, c.t.json(ctx, call{method: http.MethodGet, path: "/v1/cluster"}, nil, &out)
}

// Pulses returns the node's activity samples (rates and latency) after the given one, oldest
// first; 0 returns all that it has, about five minutes. The last sample also contains the rates
// of the other nodes.
func (c *Cluster) Pulses(ctx context.Context, after uint64) ([]Pulse, error) {
	q := call{method: http.MethodGet, path: "/v1/stream/stats", query: url.Values{"once": {"1"}}}
	if after > 0 {
		q.header = withHeader(nil, "Last-Event-ID", strconv.FormatUint(after, 10))
	}
	a, err := c.t.do(ctx, q)
	if err != nil {
		return nil, err
	}
	event, err := newSSEReader(bytes.NewReader(a.body)).next()
	if err != nil {
		return nil, q.wrap(err)
	}
	var history wire.PulseHistory
	err = response{body: event.data}.decode(q, &history)
	return history.Pulses, err
}

// Join makes the node join others at their gossip addresses, and returns how many responded.
func (c *Cluster) Join(ctx context.Context, addresses ...string) (int, error) {
	var out wire.JoinResponse
	err := c.t.json(ctx, call{method: http.MethodPost, path: "/v1/cluster/join"}, wire.JoinRequest{Addresses: addresses}, &out)
	return out.Joined, err
}

// Leave makes the node drain, leave the cluster and stop. The node first waits up to a minute until
// another member has its data. After ErrConflict, the node stays and serves.
func (c *Cluster) Leave(ctx context.Context) error {
	return c.t.json(ctx, call{method: http.MethodPost, path: "/v1/cluster/leave", patience: time.Minute}, nil, nil)
}

// Forget permanently removes a failed member (name or node ID). The other nodes no longer wait
// for it and reject it if it returns.
func (c *Cluster) Forget(ctx context.Context, member string) (Forgotten, error) {
	var out Forgotten
	return out, c.t.json(ctx, call{method: http.MethodPost, path: "/v1/cluster/forget"}, wire.ForgetRequest{Member: member}, &out)
}

// ForgetAndDivide is Forget, and divides the rest of all running strict budgets again. What a lost node had admitted without telling a
// peer can then be spent a second time. The member may have been forgotten before.
func (c *Cluster) ForgetAndDivide(ctx context.Context, member string) (Forgotten, error) {
	var out Forgotten
	body := wire.ForgetRequest{Member: member, AcceptRisk: true}
	return out, c.t.json(ctx, call{method: http.MethodPost, path: "/v1/cluster/forget"}, body, &out)
}

// GossipKeys returns the encryption keys of gossip and the number of members that have each.
func (c *Cluster) GossipKeys(ctx context.Context) (GossipKeys, error) {
	var out GossipKeys
	return out, c.t.json(ctx, call{method: http.MethodGet, path: "/v1/cluster/gossip-keys"}, nil, &out)
}

// RotateGossipKey replaces the keys of all members by a new one (base64 of 16, 24 or 32 bytes).
// It fails if members are offline, unless withoutAbsent is set. After ErrUnavailable, repeat
// the call to continue.
func (c *Cluster) RotateGossipKey(ctx context.Context, key string, withoutAbsent bool) (GossipKeys, error) {
	var out GossipKeys
	err := c.t.json(ctx, call{method: http.MethodPost, path: "/v1/cluster/gossip-keys", slow: true},
		wire.RotateGossipKey{Key: key, WithoutAbsent: withoutAbsent}, &out)
	return out, err
}

// Backup makes the node write a consistent copy of its store to directory, an absolute path on
// the node that is empty or missing. Only ctx limits its duration.
func (c *Client) Backup(ctx context.Context, directory string) (BackupInfo, error) {
	var out BackupInfo
	return out, c.t.json(ctx, call{method: http.MethodPost, path: "/v1/backup", slow: true}, wire.BackupRequest{Directory: directory}, &out)
}

// BackupArchive returns a consistent copy of the node's store as an archive for `clawd restore`. The caller closes it; a
// read error means that the archive is incomplete. It needs the role admin. Only ctx limits its duration.
func (c *Client) BackupArchive(ctx context.Context) (io.ReadCloser, error) {
	resp, err := c.t.stream(ctx, call{method: http.MethodPost, path: "/v1/backup/archive"})
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

// Health checks whether a node is alive and ready.
type Health struct{ t *transport }

// Live returns nil if the process responds.
func (h *Health) Live(ctx context.Context) error {
	return h.t.json(ctx, call{method: http.MethodGet, path: "/livez"}, nil, nil)
}

// Ready returns nil if the node is ready for traffic, and otherwise ErrUnavailable; Check
// returns the reasons.
func (h *Health) Ready(ctx context.Context) error {
	return h.t.json(ctx, call{method: http.MethodGet, path: "/readyz"}, nil, nil)
}

// Check returns the result of each readiness check. A node that is not ready is not an error
// here.
func (h *Health) Check(ctx context.Context) (HealthInfo, error) {
	c := call{
		method: http.MethodGet,
		path:   "/readyz",
		query:  url.Values{"verbose": {"1"}},
		accept: []int{http.StatusServiceUnavailable},
	}
	a, err := h.t.do(ctx, c)
	if err != nil {
		return HealthInfo{}, err
	}
	var out HealthInfo
	if err := wirejson.Unmarshal(a.body, &out); err != nil || out.Status == "" {
		if a.status == http.StatusServiceUnavailable {
			return HealthInfo{}, &Error{Method: c.method, Path: c.path, Status: a.status, RetryAfter: retryAfter(a.header)}
		}
		return HealthInfo{}, a.decode(c, &out)
	}
	return out, nil
}
