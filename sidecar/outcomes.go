package sidecar

import (
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

// noAnswer is the status of a call that its upstream has not answered.
const noAnswer = 0

// outcomes counts the calls and the errors of one upstream in each minute of the last hour.
type outcomes struct {
	mu         sync.Mutex
	minutes    [60]minuteOutcomes
	lastStatus int
	lastError  time.Time
}

type minuteOutcomes struct{ minute, calls, errors int64 }

func (o *outcomes) add(now time.Time, status int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	minute := now.Unix() / 60
	m := &o.minutes[now.UTC().Minute()]
	if m.minute != minute {
		*m = minuteOutcomes{minute: minute}
	}
	m.calls++
	if status == noAnswer || status >= http.StatusBadRequest {
		m.errors++
		o.lastStatus = status
		o.lastError = now
	}
}

func (o *outcomes) ofLastHour(now time.Time) (sum wire.UpstreamPulse) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, m := range o.minutes {
		if now.Unix()/60-m.minute < int64(len(o.minutes)) {
			sum.Calls += m.calls
			sum.Errors += m.errors
		}
	}
	if sum.Errors > 0 {
		sum.LastErrorStatus = o.lastStatus
		sum.LastErrorAtMS = o.lastError.UnixMilli()
	}
	return sum
}

// Pulse returns how each upstream has answered in the last hour.
func (s *Server) Pulse() *wire.SidecarPulse {
	var out wire.SidecarPulse
	for _, name := range slices.Sorted(maps.Keys(s.upstreams)) {
		one := s.upstreams[name].metrics.recent.ofLastHour(s.gateway.Now())
		one.Name = name
		out.Upstreams = append(out.Upstreams, one)
	}
	return &out
}
