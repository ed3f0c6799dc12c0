package webhook

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/openclaw/clawd/node/task"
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
	maxPending   = 10_000
	firstBackoff = time.Second
	maxBackoff   = 10 * time.Minute
	maxAge       = 24 * time.Hour
)

// Sender delivers events to one endpoint, one at a time.
type Sender struct {
	endpoint Endpoint
	client   *http.Client
	outbox   outbox
	log      *slog.Logger
	count    func(result string)

	incoming chan Event    // not yet in the outbox
	added    chan struct{} // signals a new entry of pending

	mu      sync.Mutex
	pending map[string]*delivery
}

// delivery is an event that the receiver has not accepted yet.
type delivery struct {
	id           string
	body         []byte
	created, due time.Time
	backoff      time.Duration
}

// New returns a sender that keeps undelivered events in dir.
func New(e Endpoint, dir string, log *slog.Logger, count func(result string)) *Sender {
	s := &Sender{endpoint: e, client: e.newClient(), outbox: outbox(dir), log: log, count: count}
	if e.URL != "" {
		s.incoming, s.added, s.pending = make(chan Event, maxPending), make(chan struct{}, 1), map[string]*delivery{}
	}
	return s
}

// Send queues an event. It does nothing if webhooks are disabled.
func (s *Sender) Send(e Event) {
	if s.endpoint.URL == "" {
		return
	}
	select {
	case s.incoming <- e:
	default:
		s.count(Dropped)
	}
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
		s.pending[d.id] = d
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { s.deliverLoop(ctx) })
	for ctx.Err() == nil || len(s.incoming) > 0 {
		select {
		case e := <-s.incoming:
			s.store(e)
		case <-ctx.Done():
		}
	}
	return nil
}

// store writes an event to the outbox and schedules its first attempt.
func (s *Sender) store(e Event) {
	body, err := json.Marshal(e)
	if err != nil {
		s.log.Error("cannot encode a webhook event", "error", err)
		return
	}
	hash := sha256.Sum256(fmt.Appendf(nil, "%q%q%q", e.Type, e.Tenant, e.Key))
	d := &delivery{id: fmt.Sprintf("msg_%x", hash[:16]), body: body, created: e.Timestamp, due: time.Now()}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending[d.id] != nil {
		return
	}
	if len(s.pending) >= maxPending {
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
		if d != nil {
			due = time.After(time.Until(d.due))
		}
		select {
		case <-due:
			s.attempt(ctx, d)
		case <-s.added:
		case <-ctx.Done():
		}
	}
}

// next returns the delivery that is due first, nil if there is none.
func (s *Sender) next() (first *delivery) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.pending {
		if first == nil || d.due.Before(first.due) {
			first = d
		}
	}
	return first
}

func (s *Sender) attempt(ctx context.Context, d *delivery) {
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
	if err := s.outbox.remove(d.id); err != nil {
		s.log.Warn("cannot remove a webhook event; the next start sends it again", "error", err)
	}
	s.count(result)
}
