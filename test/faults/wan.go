package faults

import (
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"time"
)

// Link describes each direction of the way between two regions.
type Link struct {
	RoundTrip time.Duration
	// Rate is the bytes per second that all connections share; 0 = no bound. Connections have no
	// congestion control, so Rate must stand for what TCP achieves on the link.
	Rate int
	// Loss is the fraction of lost packets. A connection stalls until it has repeated the packet.
	Loss float64
}

// localLink is the way between two hosts of one region.
var localLink = Link{RoundTrip: 400 * time.Microsecond}

// WAN is a network in memory. It waits only for channels and timers, so virtual time can pass.
type WAN struct {
	mu        sync.Mutex
	random    *rand.Rand
	regions   map[netip.Addr]string
	unplugged map[netip.Addr]bool
	ways      map[[2]string]*way
	listeners map[netip.AddrPort]*port[net.Conn]
	sockets   map[netip.AddrPort]*port[datagram]

	portsDrawn uint16
}

// way is one direction of a link.
type way struct {
	Link
	isCut   bool
	freeAt  time.Time // when all earlier packets have left
	carried int
}

// NewWAN returns a network without hosts. The seed decides which packets are lost.
func NewWAN(seed uint64) *WAN {
	return &WAN{
		random:    rand.New(rand.NewPCG(seed, 0)),
		regions:   make(map[netip.Addr]string),
		unplugged: make(map[netip.Addr]bool),
		ways:      make(map[[2]string]*way),
		listeners: make(map[netip.AddrPort]*port[net.Conn]),
		sockets:   make(map[netip.AddrPort]*port[datagram]),
	}
}

func (w *WAN) wayLocked(from, to string) *way {
	key := [2]string{from, to}
	if w.ways[key] == nil {
		w.ways[key] = &way{Link: localLink}
	}
	return w.ways[key]
}

// Connect sets the link between two regions.
func (w *WAN) Connect(a, b string, l Link) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.wayLocked(a, b).Link = l
	w.wayLocked(b, a).Link = l
}

// Isolate cuts a region off. Its connections to other regions stay open, and their packets are lost until Heal.
func (w *WAN) Isolate(region string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for ends, way := range w.ways {
		if (ends[0] == region) != (ends[1] == region) {
			way.isCut = true
		}
	}
}

// Heal ends all cuts.
func (w *WAN) Heal() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, way := range w.ways {
		way.isCut = false
	}
}

// Carried returns the bytes that one region has sent to another, with the headers of packets.
func (w *WAN) Carried(from, to string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.wayLocked(from, to).carried
}

const (
	packetBytes = 1448
	headerBytes = 52
)

// passage is what happens to one packet.
type passage struct {
	queued, travels time.Duration
	isCut, isLost   bool
}

func (w *WAN) send(from, to netip.Addr, bytes int) passage {
	if to.IsLoopback() {
		return passage{travels: 20 * time.Microsecond} // so that no request ends at the instant of its start
	}
	if from == to {
		return passage{}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	way := w.wayLocked(w.regions[from], w.regions[to])
	if way.isCut || w.unplugged[from] || w.unplugged[to] {
		return passage{isCut: true, isLost: true}
	}
	bytes += headerBytes
	way.carried += bytes
	p := passage{travels: way.RoundTrip / 2, isLost: w.random.Float64() < way.Loss}
	if way.Rate > 0 {
		p.queued = max(time.Until(way.freeAt), 0) + time.Duration(bytes)*time.Second/time.Duration(way.Rate)
		way.freeAt = time.Now().Add(p.queued)
	}
	return p
}
