package guarantee

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

// race interleaves calls, questions for rights and flushes at random.
type race struct {
	*World
	random *rand.Rand
	steps  []func() (struct{}, bool)
}

func newRace(t *testing.T, nodes int, p ratelimit.Policy) *race {
	r := &race{World: NewWorld(t, nodes, PerHour(1)), random: Seeded(uint64(nodes))}
	for range 5 {
		for _, h := range r.Nodes {
			h.Buckets.Requests.Enable()
			_, _, err := h.Rights.Prepare(r.Now)
			r.must(err)
		}
		r.Settle()
	}
	p.Name = "strict"
	p.Match = "*"
	p.Mode = ratelimit.ModeStrict
	r.Nodes[0].Limit(p)
	r.Settle()
	return r
}

func (r *race) must(err error) {
	if err != nil {
		r.T.Fatal(err)
	}
}

func (r *race) spawn(run func(pause func())) {
	next, _ := iter.Pull(func(yield func(struct{}) bool) { run(func() { yield(struct{}{}) }) })
	r.steps = append(r.steps, next)
}

func (r *race) await(h *Host, wait commit.Wait, pause func()) {
	pause()
	if h.Node.Durable() < wait.Flush {
		h.FlushTo(r.Others(h)...)
		pause()
	}
	for !wait.Answered() {
		pause()
	}
}

func (r *race) transfer(h *Host, g *escrow.Transfer, pause func()) {
	var others []crdt.NodeID
	for _, peer := range r.Others(h) {
		others = append(others, peer.ID)
	}
	results := g.Collect(others, func(list []escrow.Question) {
		for i := range list {
			giver := r.Nodes[list[i].Node-1]
			answer, wait, err := giver.Buckets.GiveRights(r.Now, h.ID, &list[i].Ask)
			r.must(err)
			r.await(giver, wait, pause)
			list[i].Answer = answer
			list[i].Answered = true
		}
	})
	h.Buckets.EndTransfer(r.Now, g, results)
}

// atOnce sends calls to random nodes, and returns what the admitted ones were told remains.
func (r *race) atOnce(agent string, calls int64) (remaining []int64) {
	for range calls {
		h := r.Nodes[r.random.IntN(len(r.Nodes))]
		r.spawn(func(pause func()) {
			q := ratelimit.Request{Tenant: "default", Agent: agent, Tokens: Token}
			out := bucket.Outcome{Again: true}
			for out.Again {
				r.must(h.Buckets.Consume(r.Now, &q, &out))
				for _, g := range h.Buckets.Requests.Transfers() {
					r.spawn(func(pause func()) { r.transfer(h, g, pause) })
				}
				r.await(h, out.Wait, pause)
			}
			if out.Decision.Allowed {
				remaining = append(remaining, out.Decision.Remaining/Token)
			}
		})
	}
	for len(r.steps) > 0 {
		i := r.random.IntN(len(r.steps))
		if _, more := r.steps[i](); !more {
			r.steps = slices.Delete(r.steps, i, i+1)
		}
		r.Pass(20 * time.Microsecond)
	}
	return remaining
}

// eachLimit runs a check for new agents under small strict limits.
func eachLimit(t *testing.T, policy func(capacity int64) ratelimit.Policy, check func(r *race, agent string, capacity int64) error) {
	for _, nodes := range []int{2, 3, 5, 9} {
		for _, capacity := range []int64{1, 2, 5, 10} {
			r := newRace(t, nodes, policy(capacity))
			for trial := range 90 / nodes {
				if err := check(r, fmt.Sprint("user", trial), capacity); err != nil {
					t.Errorf("%d nodes, limit of %d, trial %d: %v", nodes, capacity, trial, err)
				}
			}
		}
	}
}

func perMinute(capacity int64) ratelimit.Policy { return refilling(capacity, 60) }

func perDay(capacity int64) ratelimit.Policy {
	return ratelimit.Policy{Capacity: capacity, Terms: ratelimit.Terms{Window: &ratelimit.Window{Unit: ratelimit.Daily}}}
}

func (r *race) expect(agent string, calls, want int64) error {
	if got := int64(len(r.atOnce(agent, calls))); got != want {
		return fmt.Errorf("%d of %d calls pass, want %d", got, calls, want)
	}
	return nil
}

func TestASmallStrictLimitAdmitsAllThatFits(t *testing.T) {
	for _, policy := range []func(int64) ratelimit.Policy{perMinute, perDay} {
		eachLimit(t, policy, func(r *race, agent string, capacity int64) error {
			return r.expect(agent, capacity+r.random.Int64N(2)*25, capacity)
		})
	}
}

func TestTheRemainderOfAStrictLimitCountsDown(t *testing.T) {
	eachLimit(t, perMinute, func(r *race, agent string, capacity int64) error {
		for want := capacity - 1; want >= 0; want-- {
			if got := r.atOnce(agent, 1); !slices.Equal(got, []int64{want}) {
				return fmt.Errorf("%v remain, want %d", got, want)
			}
		}
		return r.expect(agent, 1, 0)
	})
}

func TestAStrictLimitIsFullAfterItsInterval(t *testing.T) {
	eachLimit(t, perMinute, func(r *race, agent string, capacity int64) error {
		r.atOnce(agent, capacity)
		r.Pass(time.Minute + time.Millisecond)
		return r.expect(agent, capacity, capacity)
	})
}

func TestFractionsOnSeveralNodesAdmitACall(t *testing.T) {
	eachLimit(t, perMinute, func(r *race, agent string, capacity int64) error {
		r.atOnce(agent, capacity+3)
		r.Pass(time.Minute / time.Duration(capacity) * 11 / 10)
		return r.expect(agent, 1+r.random.Int64N(3), 1)
	})
}

func TestALargerStrictLimitAdmitsItsLastCall(t *testing.T) {
	r := newRace(t, 3, refilling(100, 3600))
	for trial := range 20 {
		for range 20 {
			r.must(r.expect(fmt.Sprint("user", trial), 5, 5))
		}
	}
}
