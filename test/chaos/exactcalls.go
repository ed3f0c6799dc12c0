package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/cluster"
)

// Next to the load, exact clients make calls that must count exactly once: holds and settlements, usage events, and calls
// with an idempotency key. They repeat each call at several nodes, concurrently or out of order, until it is answered.
const (
	heldAgent   = "held"
	billedAgent = "billed"
	keyedAgent  = "keyed"
	pricedModel = "model" // a token of it costs 1

	exactClientsPerNode = 2
	leaseSeconds        = 2 // of holds that nobody closes
)

// exactCalls records the calls of the exact clients, and what they must add up to.
type exactCalls struct {
	mu     sync.Mutex
	calls  int // requests, repetitions included
	holds  []held
	lost   int    // lost responses to attempts to open a hold; the next attempt must find the hold
	unsure int64  // tokens that holds may count in addition, because a response was lost
	events claims // usage events
	keys   claims // keyed consumption
	odd    []string
}

// held is a hold and the tokens that it must count in the end.
type held struct {
	id    string
	wants int64
	may   []int64 // other permitted results, because a response was lost
}

// claims counts calls that were repeated and must count once.
type claims struct {
	said   int // requests
	number int
	tokens int64
	unsure int64 // tokens of calls that were never answered
}

// exactClient makes exact calls from one goroutine.
type exactClient struct {
	t      *trial
	chance *rand.Rand
	number int
	made   int
}

// makeExactCalls makes calls until ctx ends, and finishes those that it has begun.
func (t *trial) makeExactCalls(ctx context.Context, number int) {
	d := &exactClient{t: t, chance: rand.New(rand.NewPCG(2, uint64(number))), number: number}
	for pause(ctx, time.Duration(d.chance.Int64N(int64(400*time.Millisecond)))) == nil {
		d.made++
		// The end of the load ends no call that has begun.
		within, done := context.WithTimeout(context.WithoutCancel(ctx), t.scale.Fault+patience)
		switch d.chance.IntN(3) {
		case 0:
			d.hold(within)
		case 1:
			d.report(within)
		default:
			d.consume(within)
		}
		done()
	}
}

func (d *exactClient) name(what string) string {
	return fmt.Sprintf("%s-%d-%d", what, d.number, d.made)
}

func (d *exactClient) node() *cluster.Node { return d.t.nodes[d.chance.IntN(len(d.t.nodes))] }

func (d *exactClient) odd(format string, args ...any) {
	d.t.exact.mu.Lock()
	defer d.t.exact.mu.Unlock()
	d.t.exact.odd = append(d.t.exact.odd, fmt.Sprintf(format, args...))
}

// insist repeats a call, each time at the next node, until it succeeds or is rejected permanently.
func (d *exactClient) insist(ctx context.Context, nodes []*cluster.Node, call func(context.Context, *client.Client) error) error {
	for try := 0; ; try++ {
		d.t.exact.mu.Lock()
		d.t.exact.calls++
		d.t.exact.mu.Unlock()
		err := call(ctx, nodes[try%len(nodes)].Client)
		if err == nil || refused(err) {
			return err
		}
		if pause(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("%w after %d attempts, the last one: %w", errUnanswered, try+1, err)
		}
	}
}

var errUnanswered = errors.New("not answered")

// refused reports whether a call was rejected permanently, so that another attempt is useless.
func refused(err error) bool {
	var answered *client.Error
	return errors.As(err, &answered) && answered.Status < http.StatusInternalServerError && answered.RetryAfter == 0
}

// several runs the calls in random order, or concurrently.
func (d *exactClient) several(calls ...func()) {
	if d.chance.IntN(2) == 0 {
		d.chance.Shuffle(len(calls), func(i, j int) { calls[i], calls[j] = calls[j], calls[i] })
		for _, call := range calls {
			call()
		}
		return
	}
	var all sync.WaitGroup
	for _, call := range calls {
		all.Go(call)
	}
	all.Wait()
}

// from returns all nodes, starting with a random one.
func (d *exactClient) from() []*cluster.Node {
	first := d.chance.IntN(len(d.t.nodes))
	return append(append([]*cluster.Node{}, d.t.nodes[first:]...), d.t.nodes[:first]...)
}

// report reports a usage event up to three times.
func (d *exactClient) report(ctx context.Context) {
	tokens := 1 + d.chance.Int64N(1000)
	e := client.UsageEvent{EventID: d.name("event"), Agent: billedAgent, Model: pricedModel, Usage: rating.Usage{InputTokens: uint64(tokens)}}
	d.claim(ctx, &d.t.exact.events, tokens, func(ctx context.Context, c *client.Client) error {
		_, err := c.Usage.Record(ctx, e)
		return err
	})
}

// consume repeats a call with an idempotency key up to three times.
func (d *exactClient) consume(ctx context.Context) {
	tokens, key := 1+d.chance.Int64N(10), d.name("key")
	d.claim(ctx, &d.t.exact.keys, tokens, func(ctx context.Context, c *client.Client) error {
		_, err := c.Agents.Consume(client.WithIdempotencyKey(ctx, key), keyedAgent, tokens)
		return err
	})
}

// claim makes a call up to three times that must count once.
func (d *exactClient) claim(ctx context.Context, of *claims, tokens int64, call func(context.Context, *client.Client) error) {
	var calls []func()
	errs := make([]error, 1+d.chance.IntN(3))
	for i := range errs {
		nodes := d.from()
		calls = append(calls, func() { errs[i] = d.insist(ctx, nodes, call) })
	}
	d.several(calls...)
	d.t.exact.mu.Lock()
	defer d.t.exact.mu.Unlock()
	of.said += len(errs)
	of.number++
	unsure := true
	for _, err := range errs {
		if err == nil {
			unsure = false
		} else {
			d.t.exact.odd = append(d.t.exact.odd, err.Error())
		}
	}
	if unsure {
		of.unsure += tokens
	} else {
		of.tokens += tokens
	}
}

// hold opens a hold and ends it in a random way.
func (d *exactClient) hold(ctx context.Context) {
	tokens, at := 10+d.chance.Int64N(1000), []*cluster.Node{d.node()}
	ways := []func(context.Context, *held, int64) int64{d.settle, d.settle, d.stream, d.disagree, d.cancel, d.abandon, d.tooLate}
	way := d.chance.IntN(len(ways))
	ttl, expiry := int64(600), ratelimit.ExpiryEstimate
	if way >= len(ways)-2 {
		ttl = leaseSeconds
	}
	if d.chance.IntN(2) == 0 {
		expiry = ratelimit.ExpiryCancel
	}
	var h client.HoldDecision
	err := d.insist(client.WithIdempotencyKey(ctx, d.name("hold")), at, func(ctx context.Context, c *client.Client) (err error) {
		h, err = c.Holds.Create(ctx, heldAgent, client.HoldRequest{Tokens: &tokens, TTLSeconds: &ttl, OnExpiry: expiry})
		if err != nil && !refused(err) && !errors.Is(err, client.ErrUnreachable) {
			d.lost()
		}
		return err
	})
	if err != nil || !h.Allowed {
		d.odd("a hold was not granted: %v", err)
		return
	}
	made := held{id: h.ID}
	if expiry == ratelimit.ExpiryEstimate {
		made.wants = tokens
	}
	made.wants = ways[way](ctx, &made, tokens)
	d.t.exact.mu.Lock()
	defer d.t.exact.mu.Unlock()
	d.t.exact.holds = append(d.t.exact.holds, made)
	for _, tokens := range made.may {
		d.t.exact.unsure += max(tokens-made.wants, 0)
	}
}

// lost records an attempt that may have opened a hold without a response. The next attempt with the same idempotency key
// must find that hold.
func (d *exactClient) lost() {
	d.t.exact.mu.Lock()
	defer d.t.exact.mu.Unlock()
	d.t.exact.lost++
}

// close settles a hold until it is answered. It reports whether the settlement was accepted, or perhaps was, because it was
// rejected after a response had been lost.
func (d *exactClient) close(ctx context.Context, h *held, nodes []*cluster.Node, s client.Settlement) (accepted, perhaps bool) {
	err := d.insist(ctx, nodes, func(ctx context.Context, c *client.Client) error {
		_, err := c.Holds.SettleWith(ctx, h.id, s)
		perhaps = perhaps || err != nil && !refused(err) && !errors.Is(err, client.ErrUnreachable)
		return err
	})
	if err != nil && !errors.Is(err, client.ErrConflict) && !errors.Is(err, client.ErrInvalid) {
		d.odd("hold %s was not settled: %v", h.id, err)
	}
	return err == nil, perhaps
}

// settle settles a hold with less or more than its estimate, up to three times.
func (d *exactClient) settle(ctx context.Context, h *held, tokens int64) int64 {
	used := 1 + d.chance.Int64N(tokens*3/2)
	s := client.Settlement{Tokens: &used}
	if d.chance.IntN(2) == 0 {
		s.Usage = &client.HoldUsage{Model: pricedModel, Usage: rating.Usage{InputTokens: uint64(used)}}
	}
	var calls []func()
	for range 1 + d.chance.IntN(3) {
		nodes := d.from()
		calls = append(calls, func() {
			if took, _ := d.close(ctx, h, nodes, s); !took {
				d.odd("hold %s: the same settlement was refused", h.id)
			}
		})
	}
	d.several(calls...)
	if s.Usage != nil {
		d.t.exact.mu.Lock()
		defer d.t.exact.mu.Unlock()
		d.t.exact.events.said += len(calls)
		d.t.exact.events.number++
		d.t.exact.events.tokens += used
	}
	return used
}

// stream reports an intermediate and a final total, in any order.
func (d *exactClient) stream(ctx context.Context, h *held, tokens int64) int64 {
	soFar, open := tokens/3, false
	used := soFar + d.chance.Int64N(tokens)
	one, other := d.from(), d.from()
	d.several(
		func() { d.close(ctx, h, one, client.Settlement{Tokens: &soFar, Final: &open}) },
		func() { d.close(ctx, h, other, client.Settlement{Tokens: &used}) },
	)
	return used
}

// disagree settles a hold with two amounts. The larger accepted one counts.
func (d *exactClient) disagree(ctx context.Context, h *held, tokens int64) int64 {
	amounts := [2]int64{d.chance.Int64N(tokens), d.chance.Int64N(2 * tokens)}
	var accepted, perhaps [2]bool
	one, other := d.from(), d.from()
	d.several(
		func() { accepted[0], perhaps[0] = d.close(ctx, h, one, client.Settlement{Tokens: &amounts[0]}) },
		func() { accepted[1], perhaps[1] = d.close(ctx, h, other, client.Settlement{Tokens: &amounts[1]}) },
	)
	wants, took := h.wants, false
	for i := range amounts {
		switch {
		case accepted[i] && took:
			wants = max(wants, amounts[i])
		case accepted[i]:
			wants, took = amounts[i], true
		case perhaps[i]:
			h.may = append(h.may, amounts[i])
		}
	}
	return wants
}

// cancel cancels a hold twice.
func (d *exactClient) cancel(ctx context.Context, h *held, _ int64) int64 {
	for range 2 {
		err := d.insist(ctx, d.from(), func(ctx context.Context, c *client.Client) error {
			_, err := c.Holds.Cancel(ctx, h.id)
			return err
		})
		if err != nil {
			d.odd("hold %s was not cancelled: %v", h.id, err)
		}
	}
	return 0
}

// abandon lets the hold expire.
func (d *exactClient) abandon(_ context.Context, h *held, _ int64) int64 { return h.wants }

// tooLate settles an expired hold.
func (d *exactClient) tooLate(ctx context.Context, h *held, tokens int64) int64 {
	if pause(ctx, (leaseSeconds+1)*time.Second) != nil {
		return h.wants
	}
	return d.settle(ctx, h, tokens)
}
