package webhook

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"sync"
	"time"

	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/platform/task"
)

// Event is the body of a request.
type Event struct {
	// Key determines the ID. Nodes that observe the same occurrence must use the same key.
	Key       string    `json:"-"`
	Type      string    `json:"type"`
	Timestamp time.Time `json:"timestamp"`
	Tenant    string    `json:"tenant"`
	Text      string    `json:"text"` // for people
	Data      any       `json:"data"`
}

// The results that a sender counts.
const (
	Delivered = "delivered"
	Retried   = "retried" // an attempt failed, and another one follows
	Dropped   = "dropped" // the queue was full, or the last attempt failed
)

const (
	maxPending   = 10_000 // of one tenant; the node has twice as many places
	firstBackoff = time.Second
	maxBackoff   = 10 * time.Minute
	maxAge       = 24 * time.Hour
)

// Sender delivers events to one endpoint, one at a time. Tenants take turns, so that a burst of one delays no other.
type Sender struct {
	endpoint Endpoint
	client   *http.Client
	outbox   outbox
	log      *slog.Logger
	count    func(result string)

	incoming inbox         // not yet in the outbox
	added    chan struct{} // signals a new entry of pending

	mu      sync.Mutex
	pending map[string]*delivery
	places  *access.Shares // of pending

	// Only deliverLoop uses these.
	attempts uint64
	served   map[string]uint64 // the last attempt of each tenant
}

// delivery is an event that the receiver has not accepted yet.
type delivery struct {
	id, tenant   string
	body         []byte
	created, due time.Time
	backoff      time.Duration
	placed       bool // it counts in Sender.places
}

// New returns a sender that keeps undelivered events in dir.
func New(e Endpoint, dir string, log *slog.Logger, count func(result string)) *Sender {
	s := &Sender{endpoint: e, client: e.newClient(), outbox: outbox(dir), log: log, count: count}
	if e.URL != "" {
		s.incoming = inbox{events: map[string][]Event{}, places: access.NewShares(2 * maxPending), added: make(chan struct{}, 1)}
		s.added, s.pending, s.served = make(chan struct{}, 1), map[string]*delivery{}, map[string]uint64{}
		s.places = access.NewShares(2 * maxPending)
	}
	return s
}

// Send queues an event. It does nothing if webhooks are disabled.
func (s *Sender) Send(e Event) {
	if s.endpoint.URL != "" && !s.incoming.add(e) {
		s.count(Dropped)
	}
}

// inbox has the events of each tenant that wait for the disk. It has its own lock, so that Send never waits for a write.
type inbox struct {
	mu     sync.Mutex
	events map[string][]Event
	places *access.Shares
	added  chan struct{}
}

func (in *inbox) add(e Event) bool {
	if !in.places.Take(e.Tenant, 1) {
		return false
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.events[e.Tenant] = append(in.events[e.Tenant], e)
	task.Signal(in.added)
	return true
}

// round removes and returns the oldest event of each tenant.
func (in *inbox) round() (first []Event) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for tenant, list := range in.events {
		first = append(first, list[0])
		in.places.Give(tenant, 1)
		in.events[tenant] = list[1:]
		if len(list) == 1 {
			delete(in.events, tenant)
		}
	}
	return first
}

// Run delivers events until ctx ends. It stores all queued events before it returns.
func (s *Sender) Run(ctx context.Context) error {
	if s.endpoint.URL == "" {
		return nil
	}
	stored, err := s.outbox.load()
	if err != nil {
		s.log.Warn("cannot read all undelivered webhook events", "error", err)
	}
	for _, d := range stored {
		d.placed = s.places.Take(d.tenant, 1) // an event that is stored already stays, even without a place
		s.pending[d.id] = d
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { s.deliverLoop(ctx) })
	for {
		ended := ctx.Err() != nil
		events := s.incoming.round()
		for _, e := range events {
			s.store(e)
		}
		if len(events) > 0 {
			continue
		}
		if ended {
			return nil
		}
		select {
		case <-s.incoming.added:
		case <-ctx.Done():
		}
	}
}

// store writes an event to the outbox and schedules its first attempt.
func (s *Sender) store(e Event) {
	body, err := json.Marshal(e)
	if err != nil {
		s.log.Error("cannot encode a webhook event", "error", err)
		return
	}
	body = []byte(access.Mask(string(body))) // callers choose the names of sessions and descriptors
	hash := sha256.Sum256(fmt.Appendf(nil, "%q%q%q", e.Type, e.Tenant, e.Key))
	d := &delivery{id: fmt.Sprintf("msg_%x", hash[:16]), tenant: e.Tenant, body: body, created: e.Timestamp, due: time.Now()}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending[d.id] != nil {
		return
	}
	if d.placed = s.places.Take(d.tenant, 1); !d.placed {
		s.count(Dropped)
		return
	}
	if err := s.outbox.write(d); err != nil {
		s.log.Warn("cannot store a webhook event; it is lost if the node stops before its delivery", "error", err)
	}
	s.pending[d.id] = d
	task.Signal(s.added)
}

func (s *Sender) deliverLoop(ctx context.Context) {
	for ctx.Err() == nil {
		var due <-chan time.Time
		d := s.next()
		if d != nil && !d.due.After(time.Now()) {
			s.attempt(ctx, d)
			continue
		}
		if d != nil {
			due = time.After(time.Until(d.due))
		}
		select {
		case <-due:
		case <-s.added:
		case <-ctx.Done():
		}
	}
}

// next returns the oldest delivery that is due of the tenant that has waited longest, else the one that is due first, else nil.
func (s *Sender) next() (first *delivery) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	turn := func(d *delivery) uint64 {
		if d.due.After(now) {
			return math.MaxUint64
		}
		return s.served[d.tenant]
	}
	for _, d := range s.pending {
		if first == nil || cmp.Or(cmp.Compare(turn(d), turn(first)), d.due.Compare(first.due)) < 0 {
			first = d
		}
	}
	return first
}

func (s *Sender) attempt(ctx context.Context, d *delivery) {
	s.attempts++
	s.served[d.tenant] = s.attempts
	err := s.endpoint.post(ctx, s.client, d.id, d.body)
	switch {
	case err == nil:
		s.finish(d, Delivered)
	case ctx.Err() != nil: // the next start tries again
	case time.Since(d.created) >= maxAge:
		s.log.Error("dropped a webhook event after a day of failed attempts", "id", d.id, "error", err)
		s.finish(d, Dropped)
	default:
		if d.backoff == 0 {
			s.log.Warn("cannot deliver a webhook event; will retry for a day", "id", d.id, "error", err)
		}
		d.backoff = min(max(2*d.backoff, firstBackoff), maxBackoff)
		d.due = time.Now().Add(d.backoff)
		s.count(Retried)
	}
}

func (s *Sender) finish(d *delivery, result string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.pending, d.id)
	if d.placed {
		s.places.Give(d.tenant, 1)
	}
	if err := s.outbox.remove(d.id); err != nil {
		s.log.Warn("cannot remove a webhook event; the next start sends it again", "error", err)
	}
	s.count(result)
}
