package node

import (
	"context"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cluster/edge"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/service"
	"github.com/openclaw/clawd/internal/service/auditlog"
	"github.com/openclaw/clawd/internal/service/shadow"
)

// public is the backend of the public listener: the service, and the operations on
// the process itself (health, leaving, backups, activity samples).
type public struct {
	service.Public // is set before Node.up is closed; the API admits no call of its methods earlier
	*service.Process
	n *Node
}

var _ api.PublicBackend = (*public)(nil)

func (n *Node) public() *public { return &n.served }

// serve builds the service of a loaded replica, and lets the listeners admit the requests that need it.
func (n *Node) serve(r *replica.Replica) {
	n.service = n.process.Load(n.id.node, r, n.refill)
	n.service.Store.RunProgram = n.redisProgramRunner()
	n.served.Public = n.service.Public()
	close(n.up)
}

// quotaUsed is Service.QuotaUsed for the metrics, which a node also exports while it loads.
func (n *Node) quotaUsed(t *access.Tenant, q access.QuotaName) int64 {
	if n.started() != nil {
		return 0
	}
	return n.service.QuotaUsed(t, q)
}

// otherMembers lists what gossip knows. An edge node takes no part in it.
func (n *Node) otherMembers() []membership.Member {
	if n.membership == nil {
		return nil
	}
	return n.membership.Others()
}

func (n *Node) makeProcess() {
	n.refused = &telemetry.Refusals{Recorder: n.telemetry, Guard: n.guard}
	n.process = n.newProcess()
	n.exportRefusals()
	n.served = public{Process: n.process, n: n}
}

func (n *Node) newProcess() *service.Process {
	shadows := shadow.NewDenials(n.options.TopAgents)
	n.registry.MustRegister(shadows)
	return service.NewProcess(service.Options{
		Now: n.now, Wait: n.wait, Guard: n.guard, Telemetry: n.telemetry, Shadows: shadows, Logger: n.log, Name: n.Name,
		AuditLog: func() *auditlog.Log { return n.auditor.File },
		Audit:    func(e wire.AuditEntry) { n.auditor.Record(e) }, AskAuditLog: n.client.AuditLog,
		AskRefusals: n.client.Refusals, AskTraffic: n.client.Traffic,
		Refusals: n.refused, LogsDenials: n.options.AccessLog > 0, DenialsAge: n.options.DenialsAge,
		Notify: n.webhook.Send, Degraded: n.health.Details, FlushFails: func() bool { return n.health.IsDegraded(health.ReasonFlush) },
		WritesAreSlow: func() bool { return n.health.IsDegraded(health.ReasonSlow) },
		StrictAuth:    n.options.StrictAuth, Solitary: n.options.Solitary, BecameReady: n.health.Ready(),
		Go:          func(name string, task func(context.Context) error) { n.group.Go(name, task) },
		ClusterName: n.options.Cluster, Self: n.selfMember, Membership: func() *membership.Membership { return n.membership },
		Others: n.otherMembers, FarthestPeer: n.client.Distances.Farthest,
		Edges:       func() []edge.Contact { return n.home.Contacts(n.now()) },
		Unreachable: n.clusterHealth.Refuses, Recent: n.clusterHealth.HeardRecently, RetryInterval: n.options.tuning.joinInterval / 10,
		HasPeers: func() bool { alive, _ := n.peers.Count(); return alive > 0 }, Pull: n.pullFrom,
		Deciders:          peering.Deciders{Exchange: n.exchange},
		WantConfirmations: func(mono int64) ([]crdt.NodeID, <-chan struct{}) { return n.peers.WantConfirmations(mono) },
	})
}
