package guarantee

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	. "github.com/openclaw/clawd/test/replicatest"
)

var algorithms = []string{ratelimit.TokenBucket, ratelimit.FixedWindow, ratelimit.SlidingWindow}

// limitOf returns the policy of the agent "customer".
func limitOf(algorithm string, capacity, seconds int64) ratelimit.Policy {
	p := refilling(capacity, seconds)
	p.Name = "customer"
	p.Algorithm = algorithm
	return p
}

// steady is a customer that takes 7 tokens a second from three nodes in turn. Its limit is 200
// tokens in 20 seconds, so it uses 70 % of that.
type steady struct {
	*World
	reserves bool  // each call reserves 9 tokens, and settles with 7 a second later
	away     *Host // exchanges nothing with the others
	isDown   bool  // that node gets no calls either
	calls    int
	settle   func()
}

const steadyWindow = 20 // seconds

func newSteady(t *testing.T, algorithm string, reserves bool, residentCells int) *steady {
	s := &steady{World: NewWorld(t, 3, PerHour(1)), reserves: reserves, settle: func() {}}
	for _, h := range s.Nodes {
		h.Configure(func(o *replica.Options) {
			o.ResidentCells = residentCells
			o.Shards = 2
		})
	}
	s.Nodes[0].Limit(limitOf(algorithm, 200, steadyWindow))
	// Eviction begins once a node has had more cells than it may keep.
	s.Nodes[0].Take("another", 1)
	s.Nodes[0].Take("a third", 1)
	s.Settle()
	return s
}

func (s *steady) running() []*Host {
	return slices.DeleteFunc(slices.Clone(s.Nodes), func(h *Host) bool { return h == s.away && s.isDown })
}

// exchange lets the running nodes flush, and those that reach each other pull.
func (s *steady) exchange() {
	for _, h := range s.running() {
		h.Tick(s.Now)
		h.Buckets.Waivers.EndDue(s.Now)
		h.Flush()
	}
	for _, h := range s.Nodes {
		for _, from := range s.Others(h) {
			if h != s.away && from != s.away {
				h.Pull(from)
			}
		}
	}
}

// use makes one call a second, and ends the test if one is denied.
func (s *steady) use(seconds int) {
	s.T.Helper()
	for second := range seconds {
		s.settle()
		s.calls++
		nodes := s.running()
		if h := nodes[s.calls%len(nodes)]; !s.call(h) {
			s.T.Fatalf("node %d denies the call of second %d, at the level %d", h.ID, second, h.Level("customer")/Token)
		}
		s.exchange()
		s.Pass(time.Second)
	}
	s.settle()
}

func (s *steady) call(h *Host) (allowed bool) {
	if !s.reserves {
		return h.Take("customer", 7)
	}
	q := hold.Request{TTL: time.Minute, Request: ratelimit.Request{Tenant: "default", Agent: "customer", Tokens: 9 * Token}}
	out, err := h.Holds.Open(s.Now, &q)
	s.must(err)
	s.settle = func() {
		s.settle = func() {}
		_, _, err := h.Holds.Settle(s.Now, &hold.Settlement{Tenant: "default", ID: out.Hold.ID, Used: 7 * Token, Final: true})
		s.must(err)
	}
	return out.Decision.Allowed
}

func (s *steady) must(err error) {
	s.T.Helper()
	if err != nil {
		s.T.Fatal(err)
	}
}

// pause lets time pass in which the nodes reach each other, but get no calls.
func (s *steady) pause(seconds int) {
	for range seconds {
		s.exchange()
		s.Pass(time.Second)
	}
	s.exchange()
}

// report gives the first node the tokens that a client has granted during an outage.
func (s *steady) report(tokens int64, age ratelimit.Age) {
	_, err := s.Nodes[0].Buckets.Charge(commit.Tx{Now: s.Now}, &ratelimit.Request{
		Tenant: "default", Agent: "customer", Tokens: tokens * Token, Age: age, IsReport: true,
	})
	s.must(err)
	s.exchange()
}

func (s *steady) stopLast() {
	s.exchange()
	s.away, s.isDown = s.Nodes[2], true
	s.away.Flush()
}

// startLast starts the stopped node, which catches up before it gets calls.
func (s *steady) startLast() {
	h := s.away
	h.Crash()
	h.Peers.BeginCatchUp(s.Now)
	s.away, s.isDown = nil, false
	s.exchange()
	_, err := h.Peers.Resume(s.Now)
	s.must(err)
}

// exceedWithoutEnforcement turns enforcement off for 5 seconds, in which the customer takes ten
// times its limit from each node that runs.
func (s *steady) exceedWithoutEnforcement() {
	s.turnEnforcementOff()
	s.exceed()
}

func (s *steady) turnEnforcementOff() {
	_, err := s.Nodes[0].Buckets.Waivers.Put(s.Now, "default", []control.Waiver{{Since: s.Now.Wall, Until: s.Now.Wall + 5000}})
	s.must(err)
	s.exchange()
}

func (s *steady) exceed() {
	for _, h := range s.running() {
		for range 10 {
			if !h.Take("customer", 200) {
				s.T.Fatal("a call is denied while enforcement is off")
			}
		}
	}
	s.exchange()
	s.Pass(2 * time.Second)
	s.exchange()
}

func (s *steady) awaitEnforcement() {
	s.Pass(3 * time.Second)
	s.exchange()
}

// disturbances returns what may happen to a cluster without any effect on a steady customer.
func disturbances() map[string]func(*steady) {
	all := map[string]func(*steady){
		"restart": func(s *steady) {
			s.stopLast()
			s.startLast()
		},
		"enforcement returns": func(s *steady) {
			s.exceedWithoutEnforcement()
			s.awaitEnforcement()
		},
		"restart before enforcement returns": func(s *steady) {
			s.exceedWithoutEnforcement()
			s.stopLast()
			s.startLast()
			s.awaitEnforcement()
		},
		"restart after enforcement has returned": func(s *steady) {
			s.exceedWithoutEnforcement()
			s.awaitEnforcement()
			s.stopLast()
			s.startLast()
		},
		"partition after enforcement has returned": func(s *steady) {
			s.exceedWithoutEnforcement()
			s.awaitEnforcement()
			s.Pass(3 * time.Second)
			s.exchange()
			s.away, s.isDown = s.Nodes[2], true
			s.use(3 * steadyWindow)
			s.away = nil
			s.exchange()
		},
	}
	for _, seconds := range []int{steadyWindow / 2, steadyWindow + 2, 7*steadyWindow + 5} {
		for name, disturb := range absences(seconds) {
			all[fmt.Sprintf("%s for %d s", name, seconds)] = disturb
		}
	}
	for _, algorithm := range algorithms {
		for _, limit := range [][2]int64{{200, 20}, {180, 20}, {220, 20}, {600, 60}, {100, 10}} {
			all[fmt.Sprintf("edit to %s of %d in %d s", algorithm, limit[0], limit[1])] = func(s *steady) {
				s.Nodes[0].Limit(limitOf(algorithm, limit[0], limit[1]))
				s.exchange()
			}
		}
	}
	return all
}

// absences returns the disturbances in which one node misses the calls of some seconds.
func absences(seconds int) map[string]func(*steady) {
	return map[string]func(*steady){
		"node is down": func(s *steady) {
			s.stopLast()
			s.use(seconds)
			s.startLast()
		},
		"outage that a client reports": func(s *steady) {
			s.pause(seconds)
			s.report(7*int64(seconds), ratelimit.Age{First: time.Duration(seconds) * time.Second, Last: time.Second})
		},
		"outage that eight workers report": func(s *steady) {
			s.pause(seconds)
			for worker := range min(8, seconds) {
				calls := int64(seconds-worker+7) / 8
				first := time.Duration(seconds-worker) * time.Second
				s.report(7*calls, ratelimit.Age{First: first, Last: first - time.Duration(calls-1)*8*time.Second})
			}
		},
		"outage whose calls arrive as events": func(s *steady) {
			s.pause(seconds)
			for age := seconds; age > 0; age-- {
				s.Nodes[0].Bill(rating.Event{
					EventID: strconv.Itoa(age), Agent: "customer", Model: "m", Usage: rating.Usage{InputTokens: 7},
					Consume: true, Delay: time.Duration(age) * time.Second,
				})
			}
			s.exchange()
		},
		"partition": func(s *steady) {
			s.away = s.Nodes[2]
			s.use(seconds)
			s.away = nil
		},
		"node is down since before enforcement was off": func(s *steady) {
			s.stopLast()
			s.exceedWithoutEnforcement()
			s.awaitEnforcement()
			s.use(seconds)
			s.startLast()
		},
		"node is down since enforcement was off": func(s *steady) {
			s.exceedWithoutEnforcement()
			s.stopLast()
			s.awaitEnforcement()
			s.use(seconds)
			s.startLast()
		},
		"partition since enforcement was off": func(s *steady) {
			s.turnEnforcementOff()
			s.away = s.Nodes[2]
			s.exceed()
			s.awaitEnforcement()
			s.use(seconds)
			s.away = nil
		},
	}
}

func TestASteadyCallerWithinItsLimitIsNeverDenied(t *testing.T) {
	// The variants also disturb the customer at different times of a fixed window.
	variants := []struct {
		name          string
		reserves      bool
		residentCells int
		seconds       int
	}{
		{"plain", false, 1000, steadyWindow + 17},
		{"evicted", false, 1, steadyWindow + 3},
		{"reservations", true, 1000, steadyWindow + 10},
	}
	for _, algorithm := range algorithms {
		for name, disturb := range disturbances() {
			for _, v := range variants {
				t.Run(algorithm+"/"+name+"/"+v.name, func(t *testing.T) {
					s := newSteady(t, algorithm, v.reserves, v.residentCells)
					s.use(v.seconds)
					disturb(s)
					s.use(2*steadyWindow + 5)
				})
			}
		}
	}
}

func TestPeersCountAReportThatExceedsTheAverageRateOfASlidingWindow(t *testing.T) {
	// The limit is 200 tokens in 20 seconds. Each report covers the last 10 seconds.
	cases := map[string]struct {
		reports      []int64
		here, atPeer int64 // the tokens left
	}{
		"within the rate":                     {[]int64{100}, 100, 200},
		"beyond the rate":                     {[]int64{150}, 50, 150},
		"workers that exceed the limit twice": {[]int64{100, 100, 100, 100}, -200, 0},
	}
	for name, c := range cases {
		for _, residentCells := range []int{1, 1000} {
			t.Run(fmt.Sprint(name, "/", residentCells), func(t *testing.T) {
				s := newSteady(t, ratelimit.SlidingWindow, false, residentCells)
				for _, tokens := range c.reports {
					s.report(tokens, ratelimit.Age{First: 10 * time.Second, Last: time.Second})
				}
				s.pause(4)
				s.Nodes[0].Crash()
				here, atPeer := s.Nodes[0].Level("customer")/Token, s.Nodes[1].Level("customer")/Token
				if here != c.here || atPeer != c.atPeer {
					t.Errorf("%d tokens are left at the node of the report and %d at its peer, want %d and %d", here, atPeer, c.here, c.atPeer)
				}
			})
		}
	}
}
