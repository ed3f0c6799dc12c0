// Package edgenode runs the role of an edge node: it finds a home, reports to it, and forwards calls to it. Package edge has the
// protocol, and package edgehome the other end.
//
// A [Role] is safe for concurrent use. Consumption is durable only when the home has flushed its report.
package edgenode

import (
	"log/slog"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cluster/edge"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/net/listener"
	"github.com/openclaw/clawd/internal/net/network"
	"github.com/openclaw/clawd/internal/platform/task"
)

// Options are what the role uses of its node. node.Options describes the settings.
type Options struct {
	State *edge.Node

	Name, Cluster         string
	DataDir               string // absolute; only the owner secret is read from it
	Join                  []string
	Network               network.Network
	GossipKey, PeerSecret []byte
	PeerCerts             *listener.Certificates // nil without an authority of the cluster
	StrictAuth            bool
	HeapHeadroom          int64
	Revision              int // see membership.Revision

	Grace, FlushInterval, JoinInterval, DrainTimeout time.Duration

	Now        func() crdt.Instant
	SystemTime func() time.Time
	Guard      *access.Guard
	Health     *health.Status
	Registry   *telemetry.Registry
	Telemetry  *telemetry.Recorder
	Group      *task.Group
	Log        *slog.Logger
}
