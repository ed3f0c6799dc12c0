package peering

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/platform/task"
)

const (
	// nearEnough is the difference of round trips up to which two peers count as equally near.
	nearEnough = 5 * time.Millisecond
	// longestRoundTrip bounds what a peer that answers slowly adds to a timeout.
	longestRoundTrip = time.Second
	// questionTrips covers a new connection with TLS, the question, and one lost packet.
	questionTrips = 4
	// distanceLife is the time after which a peer that does not answer no longer counts as the farthest.
	distanceLife = time.Minute
)

// Distances has the round-trip time of each peer. The samples are the requests for a peer's clock,
// which need no disk. Only answers count, so a silent peer does not raise its own timeout.
type Distances struct {
	mu    sync.Mutex
	peers map[crdt.NodeID]*distance
}

type distance struct {
	// Queues and lost packets only add time, so the shortest of the last samples is the estimate.
	samples [6]time.Duration
	count   int
	noted   time.Time
}

func (d *distance) roundTrip() time.Duration {
	return slices.Min(d.samples[:min(d.count, len(d.samples))])
}
func (d *distance) isOutdated() bool { return time.Since(d.noted) > distanceLife }

func (ds *Distances) note(peer crdt.NodeID, took time.Duration) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	if ds.peers == nil {
		ds.peers = make(map[crdt.NodeID]*distance)
	}
	d := ds.peers[peer]
	if d == nil {
		maps.DeleteFunc(ds.peers, func(_ crdt.NodeID, d *distance) bool { return d.isOutdated() })
		d = new(distance)
		ds.peers[peer] = d
	}
	d.samples[d.count%len(d.samples)] = min(took, longestRoundTrip)
	d.count++
	d.noted = time.Now()
}

// RoundTrip returns the round-trip time to a peer.
func (ds *Distances) RoundTrip(peer crdt.NodeID) (roundTrip time.Duration, known bool) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	if d := ds.peers[peer]; d != nil {
		return d.roundTrip(), true
	}
	return 0, false
}

// Farthest returns the longest round trip to a peer that has answered recently.
func (ds *Distances) Farthest() (longest time.Duration) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	for _, d := range ds.peers {
		if !d.isOutdated() {
			longest = max(longest, d.roundTrip())
		}
	}
	return longest
}

// Timeout returns the timeout of a question to a peer, given the timeout for a neighbour.
func (ds *Distances) Timeout(peer crdt.NodeID, near time.Duration) time.Duration {
	roundTrip, _ := ds.RoundTrip(peer)
	return near + questionTrips*roundTrip
}

// TimeoutForAll is Timeout for a question that any peer may have to answer.
func (ds *Distances) TimeoutForAll(near time.Duration) time.Duration {
	return near + questionTrips*ds.Farthest()
}

// sorted orders members by their distance, with the unknown ones last. The nearest ones come in
// random order, so that the nodes of a region share the work.
func (ds *Distances) sorted(members []membership.Member) []membership.Member {
	trips := make(map[crdt.NodeID]time.Duration, len(members))
	nearest := longestRoundTrip
	for _, m := range members {
		trip, known := ds.RoundTrip(m.Node)
		if !known {
			trip = math.MaxInt64
		}
		trips[m.Node] = trip
		nearest = min(nearest, trip)
	}
	rank := func(m membership.Member) time.Duration { return max(trips[m.Node], nearest+nearEnough) }
	members = membership.Shuffled(members)
	slices.SortStableFunc(members, func(a, b membership.Member) int { return cmp.Compare(rank(a), rank(b)) })
	return members
}

// NearestFirst measures the distances of members, and orders the members by them. It ends when one
// member has answered several times: a member that has not answered by then is farther, or silent.
func (c *Client) NearestFirst(ctx context.Context, members []membership.Member) []membership.Member {
	const samples = 4
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var greetings sync.WaitGroup
	for _, m := range members {
		greetings.Go(func() {
			for range samples {
				if c.Greet(ctx, m) != nil {
					return
				}
			}
			task.Sleep(ctx, questionTrips*nearEnough)
			cancel()
		})
	}
	greetings.Wait()
	return c.Distances.sorted(members)
}
