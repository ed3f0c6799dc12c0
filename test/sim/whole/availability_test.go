package whole

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	slots      = 12
	poolPerSec = 100
	// settling is how long gossip may need to notice a change, and the nodes to follow.
	settling = 20 * time.Second
)

// features says which limits the operator has created so far.
type features struct {
	hasBudget, hasPool, hasTeam, hasSlots bool

	// wasMissed says that members were stopped when a strict limit was created.
	wasMissed bool

	probes  int          // numbers the keys and agents that test them
	lasting atomic.Int64 // the open holds of worker-0
}

// beginStrict creates a strict limit. The first one needs all members that have not stopped in order.
func (h *history) beginStrict(s *site, has *bool, request, body string) {
	isFirst := !h.hasBudget && !h.hasTeam && !h.hasSlots
	if *has || !h.isConnected() || isFirst && !h.isHealthy() {
		return
	}
	h.t.Log(request, "at", s.Name)
	s.must(request, body)
	*has = true
	h.wasMissed = h.wasMissed || len(h.stopped) > 0
	pass(5 * time.Second)
}

// informed returns the nodes that have received a policy. The guarantee of a strict limit covers
// only those.
//
// A node may lack the policy for one reason: it was stopped when the policy was created, and a fault
// has since kept it from every node that has the policy. Its status must then report that it cannot
// reach the others. In all other cases, a missing policy fails the test.
func (h *history) informed(policy string) []*site {
	if !h.wasMissed || h.isConnected() {
		return h.sites
	}
	return slices.DeleteFunc(slices.Clone(h.sites), func(s *site) bool {
		if status, _ := s.call("GET /v1/policies/"+policy, ""); status != http.StatusNotFound {
			return false
		}
		h.t.Log(s.Name, "lacks the policy", policy)
		if s != h.full {
			s.awaitProblem("members", "no answer from")
		}
		return true
	})
}

func (h *history) beginBudget(s *site) {
	h.beginStrict(s, &h.hasBudget, "PUT /v1/policies/bots", strictPolicy)
}

func (h *history) beginTeam(s *site) {
	h.beginStrict(s, &h.hasTeam, "PUT /v1/teams/research", `{"budget":"100/month"}`)
}

func (h *history) beginSlots(s *site) {
	policy := fmt.Sprintf(`{"match":"worker-*","limits":[{"name":"slots","unit":"concurrency","capacity":%d,"mode":"strict"}]}`, slots)
	h.beginStrict(s, &h.hasSlots, "PUT /v1/policies/workers", policy)
}

func (h *history) beginPool(s *site) {
	if h.hasPool || s == h.full {
		return
	}
	h.t.Log("begin a pool at", s.Name)
	s.must("PUT /v1/pools/search", fmt.Sprintf(`{"capacity_per_second":%d}`, poolPerSec))
	s.must("PUT /v1/policies/searchers", `{"match":"searcher","capacity":200,"refill_rate":10,"interval_seconds":1,"pool":"search"}`)
	h.hasPool = true
	pass(2 * time.Second)
}

// demandService expects from each ready node what the manual promises in the present state.
func (h *history) demandService() {
	isTolerated := h.isConnected() && len(h.stranded) == 0 && len(h.lost) <= 1 && !h.isShort
	if isTolerated {
		h.demandMajority()
	}
	if h.hasSlots {
		if isTolerated {
			h.demandSlots()
		}
		h.exhaustSlots()
	}
	if h.hasPool && h.isHealthy() {
		h.demandPool()
	}
}

// demand repeats a call until the cluster has had the time to settle.
func (h *history) demand(s *site, request, body string, header ...string) {
	h.t.Helper()
	for began := time.Now(); ; pass(time.Second) {
		h.probes++
		status, answer := s.call(fmt.Sprintf(request, h.probes), body, header...)
		if status/100 == 2 {
			return
		}
		if time.Since(began) > settling {
			h.t.Fatalf("%s refuses %s: %d %s", s.Name, request, status, answer)
		}
	}
}

func (h *history) demandMajority() {
	for _, s := range h.sites {
		h.demand(s, "PUT /v1/kv/probe-%d?replicas=majority", "1", "If-None-Match", "*")
		h.demand(s, "PUT /v1/kv/booked-%d", "1", "If-None-Match", "*")
		h.demand(s, "GET /v1/kv?prefix=probe-%d&replicas=majority", "")
	}
}

const (
	reserve     = "POST /v1/agents/worker-%d/reservations"
	reservation = `{"tokens":1,"ttl_seconds":3600}`
)

func (h *history) demandSlots() {
	for _, s := range h.sites {
		if !slices.Contains(h.late, s) {
			h.demand(s, reserve, reservation)
		}
	}
}

// exhaustSlots takes all slots of a new agent, and adds holds to an agent that never ends any.
func (h *history) exhaustSlots() {
	h.probes++
	var granted atomic.Int64
	var clients sync.WaitGroup
	for _, s := range h.informed("workers") {
		clients.Go(func() {
			for granted.Load() <= slots && s.succeeds(fmt.Sprintf(reserve, h.probes), reservation) {
				granted.Add(1)
			}
			if s.succeeds(fmt.Sprintf(reserve, 0), reservation) {
				h.lasting.Add(1)
			}
		})
	}
	clients.Wait()
	if max(granted.Load(), h.lasting.Load()) > slots {
		h.t.Fatalf("two agents have %d and %d of %d strict slots", granted.Load(), h.lasting.Load(), slots)
	}
}

// demandPool offers 80 % of the pool's capacity, until the parts have followed the demand.
func (h *history) demandPool() {
	const perSecond, seconds = 8, 10
	var served atomic.Int64
	var lastDenial atomic.Value
	for range 4 {
		served.Store(0)
		paced(perSecond, seconds*time.Second, func(i int) {
			s := h.sites[i%len(h.sites)]
			if status, answer := s.call("POST /v1/agents/searcher/consume", fmt.Sprintf(`{"tokens":%d}`, poolPerSec/10)); status/100 == 2 {
				served.Add(1)
			} else {
				lastDenial.Store(s.Name + ": " + answer)
			}
		})
		if served.Load() >= perSecond*seconds*95/100 {
			return
		}
	}
	h.t.Fatalf("the pool serves %d of %d calls that fit; %s", served.Load(), perSecond*seconds, lastDenial.Load())
}
