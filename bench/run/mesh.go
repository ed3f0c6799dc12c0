package main

import (
	"fmt"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// mesh is a full mesh of replicas in this process, in virtual time: more nodes
// than a machine could run as processes. Its messages are real ones, in their
// wire form; its stores are memory.
type mesh struct {
	now   crdt.Instant
	nodes []*replica.Replica
	store []*storage.Store
	wire  []byte
	meshMeasure
}

// meshMeasure has the traffic between the nodes.
type meshMeasure struct {
	bytes, rows float64 // summed over receivers
}

func newMesh(n int) (*mesh, error) {
	m := &mesh{now: crdt.Instant{Wall: 1_700_000_000_000, Mono: int64(time.Second)}}
	for i := range n {
		store, err := storage.New(storage.NewMemory())
		if err != nil {
			return nil, err
		}
		r, err := replica.Open(replica.Options{
			Cluster: "bench", Node: crdt.NodeID(i + 1), Name: fmt.Sprint("n", i+1), Run: crdt.Origin(i + 1), Store: store, Seed: 1,
			Default: ratelimit.Policy{Capacity: 1_000_000, RefillRate: ratelimit.Whole(1000), IntervalSeconds: ratelimit.Whole(1)},
		}, m.now)
		if err != nil {
			return nil, err
		}
		m.nodes, m.store = append(m.nodes, r), append(m.store, store)
	}
	for i, r := range m.nodes {
		var peers []replication.PeerStatus
		for k := range m.nodes {
			if k != i {
				peers = append(peers, replication.PeerStatus{Node: crdt.NodeID(k + 1), Run: crdt.Origin(k + 1), State: replication.PeerAlive})
			}
		}
		r.Peers.SetPeers(m.now, peers)
	}
	return m, nil
}

// tick advances by 100 ms: each node admits calls of its own agents, flushes and pushes.
func (m *mesh) tick(agents int) error {
	m.now.Wall += interval.Milliseconds()
	m.now.Mono += interval.Nanoseconds()
	var out bucket.Outcome
	for i, r := range m.nodes {
		for a := range agents {
			q := ratelimit.Request{Tenant: "default", Agent: fmt.Sprintf("tenant:agent-%02d-%05d", i, a), Tokens: ratelimit.Token}
			if err := r.Buckets.Consume(m.now, &q, &out); err != nil {
				return err
			}
		}
	}
	for i := range m.nodes {
		if err := m.flush(i); err != nil {
			return err
		}
	}
	return nil
}

func (m *mesh) flush(i int) error {
	r := m.nodes[i]
	f := r.Peers.BeginFlush(m.now)
	err := m.store[i].Commit(f.Batch, true)
	r.Peers.EndFlush(f, m.now, err)
	if err != nil {
		return err
	}
	for _, page := range f.Pages {
		m.wire = page.Append(m.wire[:0])
		for k, peer := range m.nodes {
			if k == i {
				continue
			}
			m.bytes += float64(len(m.wire))
			m.rows += float64(len(page.Entries))
			got, err := antientropy.DecodePage(m.wire)
			if err != nil {
				return err
			}
			ack, err := peer.Peers.MergePush(m.now, got)
			if err != nil {
				return err
			}
			r.Peers.NoteAck(m.now, &ack)
		}
	}
	return nil
}

// meshOf measures n nodes, each with a number of agents that change ten times per second.
func meshOf(n, agents, ticks int) (meshMeasure, error) {
	m, err := newMesh(n)
	if err != nil {
		return meshMeasure{}, err
	}
	for range 3 { // agents become known, peers meet
		if err := m.tick(agents); err != nil {
			return meshMeasure{}, err
		}
	}
	m.meshMeasure = meshMeasure{}
	for range ticks {
		if err := m.tick(agents); err != nil {
			return meshMeasure{}, err
		}
	}
	return m.meshMeasure, nil
}
