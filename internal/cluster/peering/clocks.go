package peering

import (
	"context"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/openclaw/clawd/internal/cluster/clock"
	"github.com/openclaw/clawd/internal/cluster/membership"
)

// clockTimeout limits the round trip of a reading, and thereby its error.
const clockTimeout = time.Second

// ReadClocks returns the clocks of the peers that answer in time.
func (x *Exchange) ReadClocks(ctx context.Context, peers []membership.Member) (readings []clock.Reading) {
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, m := range peers {
		wg.Go(func() {
			began := time.Duration(x.Now().Mono)
			theirs, err := x.Client.pulse(ctx, m)
			took := time.Duration(x.Now().Mono) - began
			if err != nil || took > clockTimeout {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			readings = append(readings, clock.Reading{Node: m.Node, Mono: int64(began + took/2), PeerPulses: theirs})
		})
	}
	wg.Wait()
	return readings
}

// asksForTime reports whether a request is one of the two that a node with a wrong clock needs to
// learn the time. They change nothing and return no data, so a replay is harmless.
func asksForTime(r *http.Request) bool {
	greets := r.URL.RequestURI() == "/v1/pulse?after="+strconv.FormatUint(newestPulse, 10)
	return r.Method == http.MethodGet && (greets || r.URL.Path == AddressPath)
}
