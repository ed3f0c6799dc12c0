package refill

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

// partNode is a Part with the transfers that it has started.
type partNode struct {
	*Part
	started   []*Transfer
	questions []Question // of the current round
}

// newParts divides a pool with a queue of one second. The number of a node is its index.
func newParts(now int64, capacity float64, shares ...float64) (nodes []*partNode) {
	for i, share := range shares {
		n := new(partNode)
		size := Size{Rate: share * capacity, Capacity: capacity, Delay: 1, QueueFactor: 1, Headroom: 1, Occupancy: mlrefill.Shared}
		n.Part = NewPart(now, size, func(t *Transfer) { n.started = append(n.started, t) })
		var others []uint64
		for j := range shares {
			if j != i {
				others = append(others, uint64(j))
			}
		}
		n.SetPeers(now, others, true)
		nodes = append(nodes, n)
	}
	return nodes
}

// step ends the current round, whatever has been answered, and begins the next one.
func (n *partNode) step(now int64) {
	if len(n.started) == 0 {
		return
	}
	if n.questions = n.Step(now, n.started[0]); len(n.questions) == 0 {
		n.started = n.started[1:]
	}
}

// request decides a request. The nodes in the list answer at once.
func (n *partNode) request(now, tokens int64, tier mlrefill.Tier, nodes []*partNode) bool {
	tokens *= ratelimit.Token
	var k *Ticket
	ok := n.Take(now, tokens, tier)
	if !ok {
		k = n.Await(now, tokens, tier)
	}
	for n.step(now); len(n.started) > 0; n.step(now) {
		for i := range n.questions {
			if q := &n.questions[i]; int(q.Node) < len(nodes) {
				q.Answer = new(nodes[q.Node].Give(now, q.Ask))
			}
		}
	}
	return ok || k.Spend(now, tokens)
}

func (n *partNode) exhaust(now, tokens int64, tier mlrefill.Tier, nodes []*partNode) (sum int64) {
	for n.request(now, tokens, tier, nodes) {
		sum += tokens
	}
	return sum
}

func TestOneNodeGetsTheQueueOfThePoolButNotTheReserves(t *testing.T) {
	for _, tokens := range []int64{1, 20} { // the bucket of the node holds 11
		nodes := newParts(second, 1000, 0.01, 0.7, 0.29)
		if got := nodes[0].exhaust(second, tokens, mlrefill.Borrowed, nodes); got < 1000 || got > 1002 {
			t.Errorf("requests of %d tokens borrow %d, want the 1001 of a single node", tokens, got)
		}
		if got := nodes[0].exhaust(second, tokens, mlrefill.Guaranteed, nodes); got < 60 || got > 71 {
			t.Errorf("requests of %d tokens get %d of the reserve of 69", tokens, got)
		}
	}
}

func TestASilentNodeIsLeftOutForAWhile(t *testing.T) {
	nodes := newParts(second, 1000, 0.1, 0.4, 0.5)
	n := nodes[0]
	if got := n.exhaust(second, 1, mlrefill.Borrowed, nodes[:2]); got < 500 || got > 502 {
		t.Errorf("got %d, want the 500 of the nodes that answer", got)
	}
	if n.linked || n.totals.Failed != 1 {
		t.Errorf("linked %v after %d failed questions, want false after one", n.linked, n.totals.Failed)
	}
	if got := n.exhaust(3*second, 1, mlrefill.Borrowed, nodes); got < 1000 || !n.linked {
		t.Errorf("got %d and linked %v when all answer again", got, n.linked)
	}
}

func TestWaitingRequestsAreBounded(t *testing.T) {
	n := newParts(second, 1000, 0.5, 0.5)[0]
	waiting := 0
	for range 2 * maxTickets {
		if n.Await(second, ratelimit.Token, mlrefill.Borrowed) != nil {
			waiting++
		}
	}
	if waiting != maxTickets || len(n.started) != 1 {
		t.Errorf("%d requests wait for %d transfers", waiting, len(n.started))
	}
}

// The giver refills while its answer is on the way. Then a burst arrives together with the answer.
func TestTokensInTransitKeepTheirRoom(t *testing.T) {
	nodes := newParts(second, 1000, 0.5, 0.5)
	n, admitted := nodes[0], 0
	n.Take(second, 400*ratelimit.Token, mlrefill.Guaranteed)
	n.step(second)
	n.questions[0].Answer = new(nodes[1].Give(second, n.questions[0].Ask))
	for range 2 {
		for _, x := range nodes {
			for x.Take(3*second, ratelimit.Token, mlrefill.Guaranteed) {
				admitted++
			}
		}
		n.step(3 * second)
	}
	if admitted < 1068 || admitted > 1070 {
		t.Errorf("%d requests at once, want the 1070 that the buckets hold", admitted)
	}
}

// admission is a request of one token, from its arrival to its answer.
type admission struct {
	arrived, answered int64
	ticket            *Ticket
}

// faultySchedule returns what the nodes admit while messages are lost, repeated and delayed
// without a limit, nodes stand still, and nodes restart.
func faultySchedule(chance *rand.Rand, capacity float64, shares []float64) (admitted []admission) {
	now := second
	nodes := newParts(now, capacity, shares...)
	var waiting []admission
	for range 300 {
		i := chance.IntN(len(nodes))
		n := nodes[i]
		if chance.IntN(20) == 0 {
			n.roundTrip = farRoundTrip - n.roundTrip
		}
		switch x := chance.IntN(100); {
		case x < 30:
			tier := mlrefill.Tier(chance.IntN(int(tiers)))
			for range chance.IntN(int(capacity)) {
				if n.Take(now, ratelimit.Token, tier) {
					admitted = append(admitted, admission{arrived: now, answered: now})
				} else if k := n.Await(now, ratelimit.Token, tier); k != nil {
					waiting = append(waiting, admission{arrived: now, ticket: k})
				}
			}
		case x < 85:
			if chance.IntN(5) > 0 {
				n.step(now)
			}
			for j := range n.questions {
				q := &n.questions[j]
				if a := nodes[q.Node].Give(now, q.Ask); chance.IntN(20) > 0 {
					q.Answer = &a
				}
			}
		case x < 99:
			now += chance.Int64N(int64(20*time.Millisecond) << chance.IntN(9))
		default:
			nodes[i] = newParts(now, capacity, shares...)[i]
			nodes[i].Charge(now, nodes[i].level(now))
		}
		waiting = slices.DeleteFunc(waiting, func(a admission) bool {
			if a.ticket.Spend(now, ratelimit.Token) {
				admitted = append(admitted, admission{arrived: a.arrived, answered: now})
			}
			return a.ticket.Decided()
		})
	}
	return admitted
}

// The requests that arrive and are admitted within any period fit into the buckets and their refill.
func TestTransfersNeverExceedThePool(t *testing.T) {
	const capacity = 20
	waited := 0
	for seed := range uint64(400) {
		shares := [][]float64{{0.5, 0.5}, {0, 0.1, 0.9}, {0.02, 0.18, 0.3, 0.5}}[seed%3]
		admitted := faultySchedule(rand.New(rand.NewPCG(seed, 0)), capacity, shares)
		for _, first := range admitted {
			if first.answered > first.arrived {
				waited++
			}
			sum := 0.0
			for _, a := range admitted {
				if a.arrived < first.arrived {
					continue
				}
				seconds := time.Duration(a.answered - first.arrived).Seconds()
				if sum++; sum > capacity*(seconds+1.07)+float64(len(shares)) {
					t.Fatalf("schedule %d: %v requests in %v s", seed, sum, seconds)
				}
			}
		}
	}
	if waited == 0 {
		t.Error("no request waited, so nothing was proven")
	}
}

// No question adds tokens or causes a debt, and no answer lifts a bucket above its capacity.
func FuzzTransferMessages(f *testing.F) {
	f.Add(`{"queue":5000000,"share":500000000,"tier":2}`, `{"given":1000000,"left":[3,2,1]}`)
	f.Add(`{"need":4503599627370496,"tier":0}`, `{"given":9223372036854775807,"left":[-9223372036854775808,0,0]}`)
	f.Add(`{"need":1,"tier":3}`, `{"given":0,"left":[0,0,4503599627370496]}`)
	f.Fuzz(func(t *testing.T, question, answer string) {
		n := newParts(second, 100, 0.5, 0.5)[0]
		var ask Ask
		if json.Unmarshal([]byte(question), &ask) == nil && ask.Valid() {
			if a := n.Give(second, ask); a.Given < 0 || a.Given > n.limit.Capacity {
				t.Fatalf("gave %d", a.Given)
			}
		}
		var a Answer
		if json.Unmarshal([]byte(answer), &a) != nil {
			return
		}
		k := n.Await(second, 80*ratelimit.Token, mlrefill.Planned)
		for n.step(second); len(n.questions) > 0; n.step(second) {
			n.questions[0].Answer = &a
		}
		if level := n.level(second); !k.Decided() || level < 0 || level > n.limit.Capacity || n.reserved != 0 {
			t.Fatalf("decided %v, level %d, reserved %d", k.Decided(), level, n.reserved)
		}
	})
}
