package peering

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/clock"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/ratelimit"
)

// Each node reports the problems of the cluster that it sees, as reasons for which it is degraded.
// They never make a node unready: a load balancer must not remove the remaining nodes because
// another one has failed.

const (
	// MaxSkew is how far the clock of a member may differ from this node's. A
	// member's clock is known by its hybrid timestamps, which follow those of other
	// members by at most 5 s, so a smaller bound would blame the wrong ones.
	MaxSkew = clock.MaxSkew
	// silentIntervals is how many idle pages of a live member may be missing before
	// this node checks whether it still accepts connections. Gossip takes some
	// seconds longer to declare a member failed.
	silentIntervals = 2
	// probesAtOnce bounds the connections that such checks open at a time.
	probesAtOnce = 8
)

// ClusterHealth reports what is wrong with the cluster.
type ClusterHealth struct {
	*Exchange
	Health       *health.Status
	Dial         func(ctx context.Context, addr string) (net.Conn, error)
	Interval     time.Duration // between two looks
	ProbeTimeout time.Duration
	Defaults     string // DefaultsHash of this node

	down atomic.Pointer[[]string]

	lateFrom, lateAt lasting // only Run uses them

	mu       sync.Mutex
	refusing map[crdt.Origin]bool // processes that gossip lists as alive although they refuse connections
}

// Refuses reports whether a process refuses connections although gossip lists it as alive.
func (h *ClusterHealth) Refuses(run crdt.Origin) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.refusing[run]
}

func (h *ClusterHealth) setRefusing(runs map[crdt.Origin]bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.refusing = runs
}

// Run looks at the cluster until ctx ends.
func (h *ClusterHealth) Run(ctx context.Context) error {
	return task.Every(ctx, h.Interval, func() {
		infos, listed := h.Replica.Peers.Members(h.Now()), h.Membership.Others()
		h.setRefusing(h.probe(ctx, infos, listed))
		if h.Health.Phase() != health.Ready {
			return // it may not have met all of them
		}
		failed := ""
		if alive, _ := h.Peers.Count(); alive > 0 { // else the reason is that this node is alone
			failed = h.describeFailed(infos)
		}
		if h.Replica.KV.MissedDeletions() {
			failed = "this node has missed deletions, and shows deleted keys until it has compared its keys with those of a ready peer; " +
				"if that lasts, see its log"
		}
		if err := membership.DescribeOutdated(h.Membership.Outdated()); err != nil {
			failed = err.Error() + "; this node exchanges no data with older ones: start them with this version, or stop them"
		}
		h.Health.Degrade(health.ReasonMembers, failed)
		if h.Replica.Buckets.Stats(h.Now()).Recounted > 0 {
			h.Health.Note(health.ReasonMembers, "this node has missed a change of a row before deleting it, so a total may be too high; "+
				"the next consistency check will show that")
		}
		h.Health.Degrade(health.ReasonDelay, cmp.Or(h.mergeFailures.describe(), h.describeDelays(infos, h.Peers.Links())))
		h.Health.Degrade(health.ReasonSkew, describeSkew(infos))
		h.Health.Degrade(health.ReasonDefaults, describeDefaults(h.Defaults, h.introduced(listed)))
	})
}

// probe tries to connect to the members that have been silent, and returns those
// that accept no connection.
func (h *ClusterHealth) probe(ctx context.Context, infos []replication.MemberInfo, listed []membership.Member) map[crdt.Origin]bool {
	silent := make(map[crdt.NodeID]bool)
	for i := range infos {
		if m := &infos[i]; !m.Self && m.Staleness > silentIntervals*h.IdleInterval {
			silent[m.Node] = true
		}
	}
	ctx, cancel := context.WithTimeout(ctx, h.Client.Distances.TimeoutForAll(h.ProbeTimeout))
	defer cancel()
	var mu sync.Mutex
	found := make(map[crdt.Origin]bool)
	turns := make(chan struct{}, probesAtOnce)
	var wg sync.WaitGroup
	for _, m := range listed {
		if m.Presence != membership.Alive || !silent[m.Node] {
			continue
		}
		wg.Go(func() {
			turns <- struct{}{}
			defer func() { <-turns }()
			for _, addr := range []string{m.Peer, m.Gossip} { // a closed port is not a process that has ended
				if conn, err := h.Dial(ctx, addr); err == nil {
					_ = conn.Close()
					return
				}
			}
			mu.Lock()
			defer mu.Unlock()
			found[m.Run] = true
		})
	}
	wg.Wait()
	return found
}

const natAdvice = "a node behind NAT needs advertise_gossip and advertise_peer"

// describeFailed names the members that have failed, and those that share a name.
func (h *ClusterHealth) describeFailed(infos replication.Census) string {
	var failed, serving, oneWay []string
	names := make(map[string]int)
	for i := range infos {
		if m := &infos[i]; m.Gone == "" && m.State != replication.PeerLeft {
			names[m.Name]++
		}
	}
	for i := range infos {
		m := &infos[i]
		switch {
		case m.Self || m.Gone != "" || m.State == replication.PeerLeft || !m.Serves() && m.State != replication.PeerAlive:
		case m.State == replication.PeerAlive && !h.Refuses(m.Run):
		case h.HeardRecently(m) && m.State != replication.PeerAlive && names[m.Name] == 1:
			oneWay = append(oneWay, m.Name)
		case m.State != replication.PeerAlive && h.HeardRecently(m):
			serving = append(serving, fmt.Sprintf("%s (%s)", m.Name, m.Node))
		case names[m.Name] > 1: // its successor has the name
			failed = append(failed, m.Node.String())
		default:
			failed = append(failed, m.Name)
		}
	}
	h.down.Store(&failed)
	var parts []string
	if len(failed) > 0 {
		parts = append(parts, fmt.Sprintf("no answer from %s; a node that is lost for good must be removed with 'clawd members forget'",
			strings.Join(failed, ", ")))
		if h.Replica.Buckets.Policies().Strict {
			parts = append(parts, "nobody can spend a failed node's part of each strict budget until that node returns")
			if !h.Replica.Buckets.Shares().HasPlaces(uint64(infos[0].Node)) {
				parts = append(parts, "until it returns or is forgotten, this node denies calls under strict concurrency")
			}
		}
	}
	parts = append(parts, describeVotes(infos)...)
	if len(oneWay) > 0 {
		parts = append(parts, fmt.Sprintf("data of %s arrive, but gossip gets no answer: open the gossip port and the peer port in both directions; "+natAdvice,
			strings.Join(oneWay, ", ")))
	}
	if len(serving) > 0 {
		parts = append(parts, fmt.Sprintf("%s serves under the name of another member: start it with another --name",
			strings.Join(serving, ", ")))
	}
	return strings.Join(parts, "; ")
}

// describeVotes says what absent voters mean for reads and writes with replicas=majority.
func describeVotes(census replication.Census) (parts []string) {
	var absent []string
	for _, m := range census.AbsentVoters() {
		absent = append(absent, cmp.Or(m.Name, m.Node.String()))
	}
	if len(absent) == 0 {
		return nil
	}
	slices.Sort(absent)
	names := strings.Join(absent, ", ")
	if !census[0].Votes() {
		parts = append(parts, "this node has no vote until it has caught up with enough of "+names)
	}
	switch tolerated := census.Tolerated(); {
	case tolerated < 0:
		parts = append(parts, "there is no majority for reads and writes: start or forget "+names)
	case tolerated == 0:
		parts = append(parts, "one more failure stops majority reads and writes, because these absent members still vote: "+names)
	}
	return parts
}

// HeardRecently reports whether a member has sent data recently. If gossip does not list it, another member
// has its name, or a firewall blocks gossip.
func (h *ClusterHealth) HeardRecently(m *replication.MemberInfo) bool {
	return m.Heard && m.Staleness <= silentIntervals*h.IdleInterval
}

func describeSkew(infos []replication.MemberInfo) string {
	var apart []string
	alive := 0
	for i := range infos {
		m := &infos[i]
		if m.Self || m.Gone != "" || m.State != replication.PeerAlive {
			continue
		}
		alive++
		if m.ClockSkew.Abs() <= MaxSkew {
			continue
		}
		side := "ahead"
		if m.ClockSkew < 0 {
			side = "behind"
		}
		apart = append(apart, fmt.Sprintf("%s is %v %s", m.Name, m.ClockSkew.Abs().Round(time.Second), side))
	}
	if len(apart) == 0 {
		return ""
	}
	whose := "set these clocks right"
	if len(apart) == alive && alive > 1 {
		whose = "all others differ, so the clock of this node is probably wrong"
	}
	return fmt.Sprintf("the clocks of members differ by more than %v: %s; %s", MaxSkew, strings.Join(apart, ", "), whose)
}

// describeDefaults names the members with another default policy.
func describeDefaults(own string, listed []membership.Member) string {
	var differ []string
	for _, m := range listed {
		if m.Presence == membership.Alive && m.Defaults != own {
			differ = append(differ, m.Name)
		}
	}
	if len(differ) == 0 {
		return ""
	}
	slices.Sort(differ)
	return fmt.Sprintf("%s limits agents without a policy differently: set the same --default-policy on all nodes", strings.Join(differ, ", "))
}

// DefaultsHash stands for a default policy in tags. The name has no effect.
func DefaultsHash(p ratelimit.Policy) string {
	p.Name = ""
	text, err := json.Marshal(p)
	if err != nil {
		return "" // a valid policy has a JSON form
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:4])
}

// Down names the members that did not answer at the last look.
func (h *ClusterHealth) Down() []string {
	if names := h.down.Load(); names != nil {
		return *names
	}
	return nil
}
