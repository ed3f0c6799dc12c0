package peering

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/platform/task"
)

const (
	// statisticsInterest is how long the other nodes are asked after the last request for cluster statistics.
	statisticsInterest = 5 * time.Second
	// statisticsTimeout limits a round of requests, for which the first client waits.
	statisticsTimeout = 500 * time.Millisecond
	// statisticsConcurrency limits the requests in progress.
	statisticsConcurrency = 8
	// maxSampleAge is how much older than the sample of this node that of another one may be to be added to it. Both are
	// taken once a second, and requested once a second.
	maxSampleAge = 3 * time.Second
)

// ClusterStatistics adds up the activity of all nodes. The samples of the others are
// requested only while a client watches, and deleted afterwards.
type ClusterStatistics struct {
	exchange *Exchange
	asking   sync.Mutex // one round at a time; taken before mu

	mu     sync.Mutex
	wanted int64 // mono ns of the last request, 0 = nobody watches
	asked  int64 // mono ns of the last round, 0 = none since
	byRun  map[crdt.Origin]*nodeSamples
}

// nodeSamples are those of one process.
type nodeSamples struct {
	name string
	seq  uint64       // of the newest sample
	list []wire.Pulse // oldest first, at most telemetry.MaxSamples, by the clock of this node
}

// NewClusterStatistics returns statistics that request samples with the client of x.
func NewClusterStatistics(x *Exchange) *ClusterStatistics {
	return &ClusterStatistics{exchange: x, byRun: make(map[crdt.Origin]*nodeSamples)}
}

// Run requests the samples of the other nodes once a second while a client watches.
func (s *ClusterStatistics) Run(ctx context.Context) error {
	return task.Every(ctx, telemetry.SampleInterval, func() {
		if s.stillWanted(s.exchange.Now().Mono) {
			s.update(ctx)
		}
	})
}

// Watch notes that a client watches. The first one waits for the other nodes.
func (s *ClusterStatistics) Watch(ctx context.Context) {
	if s.want(s.exchange.Now().Mono) {
		s.update(ctx)
	}
}

// want notes a request, and reports whether no samples are known yet.
func (s *ClusterStatistics) want(now int64) (first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wanted = now
	return s.asked == 0
}

// stillWanted deletes all samples when nobody has watched for a while.
func (s *ClusterStatistics) stillWanted(now int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wanted != 0 && now-s.wanted > int64(statisticsInterest) {
		s.wanted, s.asked = 0, 0
		clear(s.byRun)
	}
	return s.wanted != 0
}

// update requests the new samples of all live peers. The sums leave out a node that does
// not answer in time.
func (s *ClusterStatistics) update(ctx context.Context) {
	x := s.exchange
	s.asking.Lock()
	defer s.asking.Unlock()
	now := x.Now().Mono
	if s.askedSince(now - int64(telemetry.SampleInterval/2)) {
		return // by the call that held the lock
	}
	ctx, cancel := context.WithTimeout(ctx, x.Client.Distances.TimeoutForAll(statisticsTimeout))
	defer cancel()
	members := x.Peers.Alive()
	s.begin(now, members)
	slots := make(chan struct{}, statisticsConcurrency)
	var wg sync.WaitGroup
	for i := range members {
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			if err := s.request(ctx, &members[i]); err != nil {
				x.Log.Debug("cannot read the activity of a peer", "peer", members[i].Name, "error", err)
			}
		})
	}
	wg.Wait()
}

func (s *ClusterStatistics) request(ctx context.Context, m *membership.Member) error {
	answer, err := s.exchange.Client.samples(ctx, *m, s.seen(m.Run))
	if err != nil {
		return err
	}
	list, err := decodePeerPulses(answer, s.exchange.Now().Wall)
	if err != nil {
		return err
	}
	s.add(m, list)
	return nil
}

// decodePeerPulses reads the answer of a peer, and converts its times to the clock of
// this node, which shows now.
func decodePeerPulses(answer []byte, now int64) ([]wire.Pulse, error) {
	var p wire.PeerPulses
	if err := decodeJSON(answer, &p); err != nil {
		return nil, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	if len(p.Pulses) > telemetry.MaxSamples {
		return nil, fmt.Errorf("%w: %d samples", api.ErrInvalid, len(p.Pulses))
	}
	list := make([]wire.Pulse, 0, len(p.Pulses))
	for i := range p.Pulses {
		s := &p.Pulses[i]
		if i > 0 && s.Seq <= p.Pulses[i-1].Seq || s.Limiter == nil || !plausible(s.Limiter) {
			return nil, fmt.Errorf("%w: sample %d is out of order, empty or implausible", api.ErrInvalid, s.Seq)
		}
		age := max(p.NowMS-s.AtMS, 0)
		list = append(list, wire.Pulse{Seq: s.Seq, AtMS: now - age, Limiter: s.Limiter})
	}
	return list, nil
}

// plausible keeps the sums finite.
func plausible(l *wire.LimiterPulse) bool {
	const most = 1e15
	for _, rate := range []float64{l.Allowed, l.Denied, l.AllowedTokens, l.DeniedTokens} {
		if rate < 0 || rate > most {
			return false
		}
	}
	return true
}

func (s *ClusterStatistics) askedSince(mono int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.asked != 0 && s.asked >= mono
}

// begin notes a round, and deletes the samples of processes that have ended.
func (s *ClusterStatistics) begin(now int64, members []membership.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked = now
	stays := make(map[crdt.Origin]bool, len(members))
	for i := range members {
		stays[members[i].Run] = true
	}
	for run := range s.byRun {
		if !stays[run] {
			delete(s.byRun, run)
		}
	}
}

// seen returns the number of the newest sample of a process.
func (s *ClusterStatistics) seen(run crdt.Origin) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.byRun[run]; known != nil {
		return known.seq
	}
	return 0
}

func (s *ClusterStatistics) add(m *membership.Member, list []wire.Pulse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.byRun[m.Run]
	if known == nil {
		known = &nodeSamples{name: m.Name}
		s.byRun[m.Run] = known
	}
	for i := range list {
		if list[i].Seq > known.seq {
			known.seq = list[i].Seq
			known.list = append(known.list, list[i])
		}
	}
	known.list = slices.Clone(known.list[max(len(known.list)-telemetry.MaxSamples, 0):])
}

// at returns the sample that belongs to one that this node took at ms, or nil.
func (k *nodeSamples) at(ms int64) *wire.LimiterPulse {
	i, found := slices.BinarySearchFunc(k.list, ms, func(p wire.Pulse, ms int64) int { return cmp.Compare(p.AtMS, ms) })
	if !found {
		i--
	}
	if i < 0 || ms-k.list[i].AtMS > maxSampleAge.Milliseconds() {
		return nil
	}
	return k.list[i].Limiter
}

// AddTo returns the samples of this node with the sums of the cluster; the last one also
// lists the nodes. known are the names of the others.
func (s *ClusterStatistics) AddTo(self string, samples []wire.Pulse, known map[string]bool) []wire.Pulse {
	if len(known) == 0 || len(samples) == 0 {
		return samples
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	samples = slices.Clone(samples)
	for i := range samples {
		p := &samples[i]
		p.Cluster = &wire.ClusterPulse{Known: 1 + p.PeersAlive + p.PeersSilent}
		p.Cluster.Add(p.Limiter)
		for _, k := range s.byRun {
			p.Cluster.Add(k.at(p.AtMS))
		}
		p.Cluster.Known = max(p.Cluster.Known, p.Cluster.Heard)
	}
	last := &samples[len(samples)-1]
	heard := map[string]*wire.LimiterPulse{self: last.Limiter}
	for _, k := range s.byRun {
		heard[k.name] = k.at(last.AtMS)
	}
	for name := range known {
		if _, ok := heard[name]; !ok {
			heard[name] = nil
		}
	}
	for name, figures := range heard {
		last.Cluster.Nodes = append(last.Cluster.Nodes, wire.NodePulse{Name: name, Limiter: figures})
	}
	slices.SortFunc(last.Cluster.Nodes, func(a, b wire.NodePulse) int { return cmp.Compare(a.Name, b.Name) })
	return samples
}
