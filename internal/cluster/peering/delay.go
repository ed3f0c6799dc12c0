package peering

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/replication"
)

// delayMeter measures how long the changes of this node take to reach one peer. It needs no common
// clock: it follows a push from its flush to the answer that the peer has merged it.
type delayMeter struct {
	mu      sync.Mutex
	pending time.Time // the flush of the oldest push whose answer is missing, or was a gap
	last    time.Duration
	known   bool
}

// asked notes that a push waits for its answer.
func (d *delayMeter) asked(flushed time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.pending.IsZero() {
		d.pending = flushed
	}
}

// merged notes that the peer has a push, and all earlier ones.
func (d *delayMeter) merged(flushed time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pending = time.Time{}
	d.last = time.Since(flushed)
	d.known = true
}

// read includes the way back of the answer.
func (d *delayMeter) read() (delay time.Duration, known bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.pending.IsZero() {
		return d.last, d.known
	}
	return max(d.last, time.Since(d.pending)), true
}

// Link describes the way to a live peer. A time is nil until it was measured.
type Link struct {
	membership.Member
	RoundTrip *time.Duration
	// Delay is the time from a flush of this node until the peer has merged its changes.
	Delay *time.Duration
}

// ReadyDelay returns the delay if it is measured and the peer is ready. A peer that still loads the
// state of the cluster merges pushes late, which is no fault.
func (l *Link) ReadyDelay() (delay time.Duration, known bool) {
	if l.Phase != health.Ready.String() || l.Delay == nil {
		return 0, false
	}
	return *l.Delay, true
}

// Links describes the ways to all live peers, in no order.
func (t *Peers) Links() (links []Link) {
	t.Mu.RLock()
	defer t.Mu.RUnlock()
	for _, p := range t.Live {
		if !p.authentic.Load() {
			continue
		}
		link := Link{Member: *p.member.Load()}
		roundTrip, known := t.client.Distances.RoundTrip(link.Node)
		if known {
			link.RoundTrip = &roundTrip
		}
		if delay, known := p.delay.read(); known {
			link.Delay = new(max(delay-roundTrip/2, 0))
		}
		links = append(links, link)
	}
	return links
}

// A delay above maxDelay degrades the node when it has lasted for delayGrace.
const (
	maxDelay   = 2 * time.Second
	delayGrace = 30 * time.Second
)

// lasting remembers since when the delay of each process has been above maxDelay.
type lasting map[crdt.Origin]time.Time

// peerDelay is a delay between this node and a peer, in either direction.
type peerDelay struct {
	run   crdt.Origin
	name  string
	delay time.Duration
}

// update takes the present delays, and lists those that have lasted for delayGrace.
func (l *lasting) update(delays []peerDelay) string {
	var late []string
	before := *l
	*l = make(lasting)
	for _, d := range delays {
		if d.delay <= maxDelay {
			continue
		}
		since := cmp.Or(before[d.run], time.Now())
		(*l)[d.run] = since
		if time.Since(since) >= delayGrace {
			late = append(late, fmt.Sprintf("%s (%v)", d.name, d.delay.Round(time.Second)))
		}
	}
	slices.Sort(late)
	return strings.Join(late, ", ")
}

// describeDelays names the peers behind which this node has fallen, and the ready peers that have
// fallen behind this node.
func (h *ClusterHealth) describeDelays(infos replication.Census, links []Link) string {
	var incoming, outgoing []peerDelay
	for i := range infos {
		incoming = append(incoming, peerDelay{infos[i].Run, infos[i].Name, infos[i].Behind})
	}
	for _, link := range links {
		if delay, known := link.ReadyDelay(); known {
			outgoing = append(outgoing, peerDelay{link.Run, link.Name, delay})
		}
	}
	var parts []string
	if late := h.lateFrom.update(incoming); late != "" {
		parts = append(parts, "this node is behind the changes of "+late+", so limits are less exact: "+
			"check the CPU and the disk of this node, and the bandwidth of that link")
	}
	if late := h.lateAt.update(outgoing); late != "" {
		parts = append(parts, "the changes of this node arrive late at "+late+", so limits are less exact: "+
			"check the bandwidth and the packet loss of that link, and the load and the status of that member")
	}
	return strings.Join(parts, "; ")
}
