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

// describeDelays names the ready peers whose delay lasts.
func (h *ClusterHealth) describeDelays(links []Link) string {
	var late []string
	before := h.lateSince
	h.lateSince = make(map[crdt.Origin]time.Time)
	for _, link := range links {
		if link.Phase != health.Ready.String() || link.Delay == nil || *link.Delay <= maxDelay {
			continue
		}
		since := cmp.Or(before[link.Run], time.Now())
		h.lateSince[link.Run] = since
		if time.Since(since) >= delayGrace {
			late = append(late, fmt.Sprintf("%s (%v)", link.Name, link.Delay.Round(time.Second)))
		}
	}
	if len(late) == 0 {
		return ""
	}
	slices.Sort(late)
	return "the changes of this node arrive late at " + strings.Join(late, ", ") + ", so limits are less exact: " +
		"check the bandwidth and the packet loss of that link, and the load and the status of that member"
}
