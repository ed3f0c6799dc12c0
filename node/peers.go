package node

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/platform/atomicfile"
	"github.com/openclaw/clawd/internal/platform/task"
)

// newExchange creates the exchange without the parts that need the replica.
func (n *Node) newExchange() *peering.Exchange {
	return &peering.Exchange{
		Client: n.client, Gaps: n.gaps, Metrics: n.metrics.Metrics, Activity: n.telemetry.Activity, Now: n.now, Started: n.started,
		Wait: n.wait, Phase: n.health.Phase, OnForgotten: n.stopForgotten, Log: n.log,
		OwnClock:     n.clock.Describe,
		WritesFail:   n.health.WritesFail,
		AwaitRoom:    n.mergePacer(),
		PullInterval: n.options.PullInterval, FlushInterval: n.options.FlushInterval, IdleInterval: n.options.tuning.idleInterval,
		AuditInterval: n.options.AuditInterval,
	}
}

// startExchange adds the parts that need the replica.
func (n *Node) startExchange() {
	n.replica.Peers.SetStopwatch(n.now)
	n.peers = n.newPeerTable()
	n.exchange.Replica, n.exchange.Peers, n.exchange.PushRates = n.replica, n.peers, peering.NewPushRates(n.options.PeerRows)
	n.consistency = &peering.Consistency{Exchange: n.exchange, Health: n.health}
	n.registry.Gauge("clawd_audit_interval_seconds", "Time between two consistency checks.").Set(n.options.AuditInterval.Seconds())
	n.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "clawd_audit_age_seconds", Help: "Time since the last complete consistency check, or since the start; 0 without other members.",
	}, func() float64 { return n.consistency.Age().Seconds() }))
}

// pullFrom pulls from a member that is alive.
func (n *Node) pullFrom(ctx context.Context, member crdt.NodeID) error {
	for _, m := range n.peers.Alive() {
		if m.Node == member {
			return n.exchange.Pull(ctx, m)
		}
	}
	return fmt.Errorf("member %s is not alive", member)
}

// newPeerTable creates the table of peers.
func (n *Node) newPeerTable() *peering.Peers {
	t := peering.NewPeers(n.client, n.group, n.metrics.Metrics)
	t.Log = n.log
	t.AckInterval = n.options.tuning.idleInterval // as often as the peers of an idle node answer
	t.OnAck = func(a *antientropy.Ack) { n.replica.Peers.NoteAck(n.now(), a) }
	t.OnLostPush = func() { n.replica.Peers.NoteLostPush() }
	t.OnForgotten = n.stopForgotten
	t.OnAuthenticated = func() { task.Signal(n.membership.Changed) }
	t.OnRejected = func(detail string) { n.health.Degrade(health.ReasonRejected, detail) }
	t.Stored = n.exchange.StoredNodes
	return t
}

func (n *Node) newClusterHealth() *peering.ClusterHealth {
	t := &n.options.tuning
	return &peering.ClusterHealth{
		Exchange: n.exchange, Health: n.health, Dial: n.options.Network.Dial,
		Interval: t.tickInterval, ProbeTimeout: t.probeInterval, Defaults: peering.DefaultsHash(n.options.DefaultPolicy),
	}
}

func (n *Node) newDuplicates() *peering.Duplicates {
	d := &peering.Duplicates{
		Exchange: n.exchange, Node: n.id.node, Run: n.id.run, Name: n.id.name, DataDir: n.options.DataDir, Health: n.health,
		SyncWait: n.options.SyncWait, JoinInterval: n.options.tuning.joinInterval, Interval: n.options.tuning.tickInterval,
	}
	if len(n.options.Join) > 0 {
		d.Search = n.search
	}
	return d
}

func addressBookFile(dataDir string) string { return filepath.Join(dataDir, "members.json") }

func (n *Node) newAddressBook() *membership.AddressBook {
	file := addressBookFile(n.options.DataDir)
	return &membership.AddressBook{
		Members: n.membership, Cluster: n.options.Cluster, Every: n.options.tuning.joinInterval,
		Load: func() ([]byte, error) { return os.ReadFile(file) },
		Save: func(text []byte) error { return atomicfile.Write(file, text, 0o600) },
		Wanted: func() []crdt.NodeID {
			tx := n.replica.Node.Read()
			defer tx.End()
			return n.replica.Peers.Others(tx)
		},
	}
}
