package standalone

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/wirejson"
	"github.com/openclaw/clawd/internal/net/holdstream"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/sidecar"
)

// stream keeps a hold stream to a node open. It only saves time: whatever it does not achieve, the sidecar repeats as a request
// of the REST API, which also reports the cause. A proxy without WebSockets has no stream.
type stream struct {
	client  *client.Client
	log     *slog.Logger
	open    atomic.Pointer[holdstream.Client] // nil while there is none
	address atomic.Pointer[string]            // of the last stream that was opened
}

func startStream(o *Options, registry prometheus.Registerer, group *task.Group) *stream {
	s := &stream{client: o.Client, log: o.Logger}
	registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "clawd_sidecar_stream_open",
		Help: "1 while the sidecar has a hold stream to a node, 0 while it sends a request for each hold and settlement.",
	}, func() float64 {
		if s.open.Load() == nil {
			return 0
		}
		return 1
	}))
	group.Go("hold stream", s.run)
	return s
}

func (s *stream) run(ctx context.Context) error {
	for pause := firstPause; ctx.Err() == nil; pause = nextPause(pause) {
		began := time.Now()
		cause := s.connect(ctx)
		s.log.Debug("no hold stream is open", "cause", cause)
		if time.Since(began) > longestPause {
			pause = firstPause
		}
		task.Sleep(ctx, pause)
	}
	return nil
}

// connect opens a stream and returns why it has ended.
func (s *stream) connect(ctx context.Context) error {
	o := s.client.Options()
	header := http.Header{"User-Agent": {o.UserAgent}}
	if o.APIKey != "" {
		header.Set("Authorization", "Bearer "+o.APIKey)
	}
	address := s.client.BaseURL()
	c, err := holdstream.Dial(ctx, address, o.HTTPClient, header, o.Timeout)
	if err != nil {
		return err
	}
	s.address.Store(&address)
	s.open.Store(c)
	select {
	case <-c.Done():
	case <-ctx.Done():
	}
	s.open.Store(nil)
	c.Close()
	return c.Err()
}

// refusalStatuses end a call. Its key is new, so a conflict can only be a maximum.
var refusalStatuses = []int{http.StatusBadRequest, http.StatusForbidden, http.StatusConflict, http.StatusTooManyRequests}

// hold asks for a hold, and returns the JSON of the decision or the refusal, or nil. If the hold is granted, it records that in h. lost reports
// that a node may have opened the hold, although no answer has arrived.
func (s *stream) hold(h *sidecar.Hold, key string, timeout time.Duration) (decision []byte, granted, lost bool) {
	c := s.open.Load()
	if c == nil {
		return nil, false, false
	}
	// The client encodes a request in the same way. A node compares the bytes when a request repeats a call of the stream.
	address := *s.address.Load()
	body, err := wirejson.Marshal(holdRequest(h))
	if err != nil {
		return nil, false, false
	}
	a, err := c.Do(holdstream.Call{Operation: holdstream.OpenOnce + key, Name: h.Agent, Body: body}, timeout)
	switch {
	case a.Status == http.StatusCreated:
		return a.Body, readGrant(a.Body, h), false
	case slices.Contains(refusalStatuses, a.Status):
		return a.Body, false, false
	case err != nil:
		s.client.Avoid(address)
	}
	return nil, false, err != nil
}

// readGrant records a granted hold in h, and returns false if it cannot read the answer. It skips the states of the limits, which are
// most of the answer.
func readGrant(answer []byte, h *sidecar.Hold) bool {
	var grant struct {
		ID           string         `json:"id"`
		Tokens       int64          `json:"tokens"`
		Call         *wire.HeldCall `json:"call"`
		LeaseSeconds int64          `json:"lease_seconds"`
	}
	if wirejson.Unmarshal(answer, &grant) != nil || grant.ID == "" || (grant.Call == nil) != (h.Call == nil) {
		return false
	}
	h.Grant(grant.ID, grant.Tokens, grant.Call)
	h.Lease = time.Duration(grant.LeaseSeconds) * time.Second
	return true
}

// end ends a hold without waiting, and reports to done whether a node has stored that.
func (s *stream) end(settlement *settlement, done func(stored bool)) {
	c := s.open.Load()
	if c == nil {
		done(false)
		return
	}
	body, err := wirejson.Marshal(settlement.request())
	answered := func(a holdstream.Answer, _ error) { done(a.Status == http.StatusNoContent) }
	if err != nil || !c.Send(holdstream.Call{Operation: holdstream.End, Name: settlement.hold.ID, Body: body}, answered) {
		done(false)
	}
}
