package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/platform/task"
)

// Cluster implements api.Cluster.
func (p *Process) Cluster(context.Context) (wire.Cluster, error) {
	seen := make(map[crdt.NodeID]membership.Member)
	for _, m := range p.Membership().Others() {
		seen[m.Node] = m
	}
	c := wire.Cluster{Name: p.ClusterName, Self: p.Name(), Members: []wire.Member{p.Self()}}
	if s := p.service.Load(); s != nil {
		c.UnpricedUsage = s.replica.Stats(s.Now()).Billing.Unpriced
		c.Strict = s.strictState()
		census := s.replica.Peers.Members(s.Now())
		c.ToleratedFailures = new(census.Tolerated())
		setStanding(&c.Members[0], &census[0])
		for _, info := range census[1:] {
			m := s.memberOf(&info, seen)
			setStanding(&m, &info)
			c.Members = append(c.Members, m)
			delete(seen, info.Node)
		}
	}
	for _, m := range slices.SortedFunc(maps.Values(seen), byName) { // known only from gossip so far
		c.Members = append(c.Members, p.memberOf(&replication.MemberInfo{Node: m.Node, Name: m.Name, Run: m.Run}, seen))
	}
	return c, nil
}

func setStanding(m *wire.Member, info *replication.MemberInfo) {
	m.Standing = info.Participation.String()
	m.Votes = new(info.Votes())
}

func byName(a, b membership.Member) int { return cmp.Compare(a.Name, b.Name) }

func (p *Process) memberOf(info *replication.MemberInfo, seen map[crdt.NodeID]membership.Member) wire.Member {
	m := wire.Member{
		Name: info.Name, Node: info.Node.String(), Run: info.Run.String(), State: wire.StateFailed,
		StalenessMS: info.Staleness.Milliseconds(), ClockSkewMS: info.ClockSkew.Milliseconds(),
		LagRows: int64(min(info.Lag, 1<<53)),
	}
	if info.Participation == replication.Stopped { // gossip forgets a member that has left when this node restarts
		m.State = wire.StateLeft
	}
	if seen, ok := seen[info.Node]; ok {
		m.HTTPAddr = seen.HTTP
		m.PeerAddr = seen.Peer
		m.GossipAddr = seen.Gossip
		m.Version = seen.Version
		m.State = presenceState(seen)
		if seen.Presence == membership.Alive && p.Unreachable(seen.Run) {
			m.State = wire.StateFailed
		}
	}
	if info.Gone != "" {
		m.State = wire.StateLeft
	}
	return m
}

func presenceState(m membership.Member) string {
	switch m.Presence {
	case membership.Alive:
		if m.Phase == health.Syncing.String() {
			return wire.StateJoining
		}
		return m.Phase
	case membership.Left:
		return wire.StateLeft
	}
	return wire.StateFailed
}

// Join implements api.Cluster.
func (p *Process) Join(_ context.Context, addresses []string) (int, error) {
	return p.Membership().Join(addresses)
}

// Forget implements api.Cluster.
func (s *Service) Forget(ctx context.Context, r wire.ForgetRequest) (wire.ForgetResponse, error) {
	// A removal cannot be undone, and would take effect even if the disk refused it.
	if err := s.Wait(ctx, s.replica.Node.RequestFlush()); err != nil {
		return wire.ForgetResponse{}, err
	}
	name := r.Member
	info, err := s.lookup(name)
	// A member that refuses connections is shown as failed before gossip has confirmed that no other member reaches it.
	for began := s.Now().Mono; errors.Is(err, errRecent) && s.Now().Mono-began < forgetTimeout.Nanoseconds() && ctx.Err() == nil; {
		task.Sleep(ctx, s.RetryInterval)
		info, err = s.lookup(name)
	}
	if err != nil {
		return wire.ForgetResponse{}, err
	}
	if info.Gone == "" && !r.AcceptRisk && !s.replica.Rights.MayForget(s.Now(), info.Node) {
		return wire.ForgetResponse{}, fmt.Errorf("%w: this node reaches no member with a part of the strict limits, so it cannot know "+
			"whether another one has taken over from %s: use such a member, or, if all are lost, --accept-risk", api.ErrConflict, info.Name)
	}
	refill := s.replica.Buckets.Shares().FractionOf(uint64(info.Node))
	wait, err := s.replica.Peers.Forget(s.Now(), info.Node)
	if err := s.Durably(ctx, wait, err); err != nil {
		return wire.ForgetResponse{}, err
	}
	if s.Membership().Lists(info.Node, info.Name) { // otherwise another node has the name now
		if err := s.Membership().Forget(info.Name); err != nil {
			s.Logger.Warn("gossip still lists the forgotten member", "member", info.Name, "error", err)
		}
	}
	recovery, err := s.recoverRights(ctx, info.Node, refill, r.AcceptRisk)
	return wire.ForgetResponse{Member: info.Name, Node: info.Node.String(), Strict: recovery}, err
}

// lookup returns the member to forget, by node ID or name. If several members had the name one after the other, it prefers a
// failed one to a stopped one, and both to one that was already removed.
func (s *Service) lookup(name string) (replication.MemberInfo, error) {
	var best []replication.MemberInfo
	rank := -1
	for _, m := range s.replica.Peers.Members(s.Now()) {
		if m.Node.String() == name {
			best, rank = []replication.MemberInfo{m}, s.forgettable(&m)
			break
		}
		if m.Name != name {
			continue
		}
		if r := s.forgettable(&m); r > rank {
			best, rank = []replication.MemberInfo{m}, r
		} else if r == rank {
			best = append(best, m)
		}
	}
	switch {
	case len(best) == 0:
		return replication.MemberInfo{}, fmt.Errorf("%w: no member %q", api.ErrNotFound, name)
	case rank == forgetRecent:
		return replication.MemberInfo{}, fmt.Errorf("%w: %s: %w", api.ErrConflict, best[0].Name, errRecent)
	case rank == forgetAlive:
		return replication.MemberInfo{}, fmt.Errorf("%w: %s is alive: stop it first", api.ErrConflict, best[0].Name)
	case len(best) > 1 && rank != forgetGone:
		return replication.MemberInfo{},
			fmt.Errorf("%w: %d members have the name %s: give the node id instead: %s", api.ErrConflict, len(best), name, s.candidates(best))
	}
	return best[0], nil
}

// States of a member with regard to its removal, in ascending order of preference.
const (
	forgetGone = iota // already removed
	forgetAlive
	forgetStopped
	forgetRecent // alive a moment ago, as far as this node or gossip knows
	forgetFailed
)

var errRecent = errors.New("it was alive a few seconds ago: stop it, or try again")

// forgetTimeout is approximately the time after which gossip declares a member failed.
const forgetTimeout = 8 * time.Second

func (s *Service) forgettable(m *replication.MemberInfo) int {
	switch {
	case m.Gone != "":
		return forgetGone
	case m.State == replication.PeerAlive && s.Unreachable(m.Run),
		m.State != replication.PeerAlive && m.State != replication.PeerLeft && s.Recent(m):
		return forgetRecent
	case m.Self, m.State == replication.PeerAlive:
		return forgetAlive
	case m.State == replication.PeerLeft, !m.Serves():
		return forgetStopped
	}
	return forgetFailed
}

func (s *Service) candidates(list []replication.MemberInfo) string {
	texts := make([]string, len(list))
	for i, m := range list {
		texts[i] = fmt.Sprintf("%s (silent for %v)", m.Node, m.Staleness.Round(time.Second))
	}
	return strings.Join(texts, ", ")
}
