package whole

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/virtual"
)

const (
	strictBudget = 600
	strictPolicy = `{"match":"bot-*","capacity":600,"window":{"unit":"month"},"mode":"strict"}`
	maxSites     = 6
)

// history is an operator who changes a cluster, with a ledger of what its clients were told.
type history struct {
	*world
	chance *rand.Rand
	sites  []*site // the running ones
	absent
	features
	locks  lockLog
	named  int
	cutOff string // a region, or ""
	full   *site  // whose disk is full, or nil
	rounds int

	mu       sync.Mutex
	lastLock string            // that a client got
	values   map[string]string // confirmed writes; "" = a confirmed deletion
	spent    map[string]int    // by agent
}

// newPlainHistory has three nodes, and no policy.
func newPlainHistory(w *world, chance *rand.Rand) *history {
	h := &history{world: w, chance: chance, values: make(map[string]string), spent: make(map[string]int)}
	h.sites = w.cluster(h.name("us"), h.name("eu"), h.name("ap"))
	h.sites[0].must("PUT /v1/kv/first?replicas=all", "1")
	return h
}

func newHistory(w *world, chance *rand.Rand) *history {
	h := newPlainHistory(w, chance)
	h.beginBudget(h.sites[0])
	return h
}

func (h *history) name(region string) string {
	h.named++
	return fmt.Sprint(region, h.named)
}

// cut isolates the region of a node.
func (h *history) cut(s *site) {
	h.heal()
	h.cutOff = s.Name[:2]
	h.t.Log("cut off", h.cutOff)
	h.Isolate(h.cutOff)
	pass(pick(h.chance, 0, 15*time.Second))
}

func (h *history) heal() {
	if h.cutOff != "" {
		h.t.Log("heal")
		h.Heal()
		h.cutOff = ""
		h.meet(h.sites...)
		pass(10 * time.Second)
	}
}

// fill lets another program fill the disk of a node. The node must still delete a document.
func (h *history) fill(s *site) {
	h.free()
	h.t.Log("fill the disk of", s.Name)
	key := fmt.Sprint("document-", h.rounds)
	s.must("PUT /v1/kv/"+key, document)
	s.fillDisk(24 << 20)
	h.full = s
	s.must("DELETE /v1/kv/"+key, "")
	h.values[key] = ""
}

func (h *history) free() {
	if h.full != nil {
		h.t.Log("free the disk of", h.full.Name)
		h.full.freeDisk()
		h.full = nil
	}
}

// grow adds two neighbours to a node.
func (h *history) grow(s *site) {
	for range min(2, maxSites-len(h.sites)) {
		h.add(s)
	}
}

// add starts a blank neighbour of a node.
func (h *history) add(s *site) {
	added := h.site(h.name(s.Name[:2]), s)
	h.t.Log("add", added.Name)
	h.enter(added.start())
}

func (h *history) remove(s *site) {
	h.sites = slices.DeleteFunc(h.sites, func(other *site) bool { return other == s })
}

// leave destroys the disk of a node that has left, as the runbook allows.
func (h *history) leave(s *site) {
	if len(h.sites) <= 2 || len(h.sites) == 3 && len(h.stopped) > 0 { // see scaleIn
		return
	}
	status, answer := s.call(leave, "")
	h.t.Log("leave", s.Name, status)
	if status != http.StatusAccepted {
		if h.cutOff == "" && h.full == nil {
			h.t.Errorf("a connected node cannot leave: %s", answer)
		}
		return
	}
	<-s.exited
	if s.err != nil {
		h.t.Errorf("%s has left with an error: %v", s.Name, s.err)
	}
	if h.full == s {
		h.t.Fatalf("%s has left, although it could not store its changes", s.Name)
	}
	h.remove(s)
	h.noteChange()
}

func (h *history) restart(s *site) {
	h.t.Log("restart", s.Name)
	s.stop()
	s.start()
}

// merge joins another cluster that has the same strict policy.
func (h *history) merge(s *site) {
	if len(h.sites) >= maxSites {
		return
	}
	h.heal()
	if len(h.lost)+len(h.stranded) > 0 || !h.hasBudget {
		h.repair(s)
		h.beginBudget(s)
	}
	other := h.site(h.name(pick(h.chance, regions...))).start()
	h.t.Log("merge", other.Name)
	other.must("PUT /v1/policies/bots", strictPolicy)
	within(h.t, time.Minute, "the join succeeds", func() bool {
		return other.succeeds("POST /v1/cluster/join", fmt.Sprintf(`{"addresses":[%q]}`, s.GossipAddr))
	})
	h.sites = append(h.sites, other)
	h.meet(h.sites...)
	pass(30 * time.Second)
}

// serve has a client of each node write a value, compete for a lock, and exhaust a strict budget.
func (h *history) serve() (winners []string, spent int) {
	h.rounds++
	agent, lock := fmt.Sprint("bot-", h.rounds), fmt.Sprint("lock-", h.rounds)
	lastLock := h.lastLock
	var withBudget []*site
	if h.hasBudget {
		withBudget = h.informed("bots")
	}
	var clients sync.WaitGroup
	for i, s := range h.sites {
		clients.Go(func() {
			hasLock := h.locks.take(s, lock, oneWinner[(h.rounds+i)%len(oneWinner)])
			if lastLock != "" {
				h.locks.read(s, lastLock)
				h.locks.take(s, lastLock, "")
			}
			admitted := 0
			for slices.Contains(withBudget, s) && admitted <= strictBudget && s.consume(agent, 20) {
				admitted += 20
			}
			key := fmt.Sprint(s.Name, "-", h.rounds)
			isWritten := s.succeeds("PUT /v1/kv/"+key, key)
			h.mu.Lock()
			defer h.mu.Unlock()
			if admitted > 0 {
				h.spent[agent] += admitted
			}
			if hasLock {
				winners = append(winners, s.Name)
				h.values[lock] = s.Name
				h.lastLock = lock
			}
			if isWritten {
				h.values[key] = key
			}
		})
	}
	clients.Wait()
	h.locks.check(h.t)
	if h.spent[agent] > strictBudget {
		h.t.Fatalf("an agent got %d of a strict %d", h.spent[agent], strictBudget)
	}
	return winners, h.spent[agent]
}

// check repairs all faults. The cluster must then work, and each node must have the whole ledger.
func (h *history) check() {
	h.repair(h.sites[0])
	pass(20 * time.Second)
	h.beginBudget(h.sites[0])
	h.demandService()
	if winners, spent := h.serve(); len(winners) != 1 || spent < strictBudget/2 {
		h.t.Errorf("in the healed cluster, %v have one lock, and an agent got %d of a strict %d", winners, spent, strictBudget)
	}
	pass(5 * time.Second)
	for _, s := range h.sites {
		for key, want := range h.values {
			status, got := s.call("GET /v1/kv/"+key, "")
			staysDeleted := want == "" && status == http.StatusNotFound
			if got != want && !staysDeleted {
				h.t.Errorf("%s has lost the last change of %s: %.200s", s.Name, key, got)
			}
		}
		for agent, want := range h.spent {
			if got := s.consumed(agent); got != want {
				h.t.Errorf("%s counts %d of the %d tokens of %s", s.Name, got, want, agent)
			}
		}
	}
}

// explainFailure logs the state of the cluster, because a seed may not fail again.
func (h *history) explainFailure() {
	if !h.t.Failed() {
		return
	}
	for _, s := range h.sites {
		checks := get[wire.Health](s, "/readyz?verbose").Checks
		h.t.Log(s.Name, s.member(s.Name).Node, slices.DeleteFunc(checks, func(c wire.HealthCheck) bool { return c.Detail == "" }))
	}
	for _, region := range regions {
		h.Isolate(region) // so that the stop changes no roster
	}
	h.sites[0].editStore(func(store *storage.Store, _ *storage.Batch) {
		for _, space := range []byte{crdt.SpaceRights, crdt.SpaceLedger, crdt.SpaceShare} {
			_ = store.Registers(string(space), "", func(key string, reg crdt.Register) bool {
				h.t.Logf("%q: %s", key, reg.Value)
				return true
			})
		}
	})
}

func TestGeneratedChangesOfMembersKeepTheLedger(t *testing.T) {
	forSeeds(t, func(w *world, chance *rand.Rand) {
		h := newPlainHistory(w, chance)
		defer h.explainFailure()
		steps := []func(*site){h.cut, h.cut, h.grow, h.leave, h.restart, h.merge, h.fill}
		scaling := []func(*site){h.grow, h.scaleIn, h.scaleIn, h.scaleOut, h.lose, h.repair, h.coldStart, h.restartInOutage}
		steps = pick(chance, steps, scaling, slices.Concat(steps, scaling))
		beginnings := []func(*site){h.beginBudget, h.beginPool, h.beginTeam, h.beginSlots}
		var at *site
		for range 5 {
			if !slices.Contains(h.sites, at) || chance.IntN(3) == 0 { // an operator mostly stays with one troubled region
				at = pick(chance, h.sites...)
			}
			pick(chance, beginnings...)(at)
			pick(chance, steps...)(at)
			h.serve()
			h.demandService()
		}
		h.check()
	})
}

func TestNewNodesGiveACutOffRegionNoMajority(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := newHistory(newWorld(t, 0), rand.New(rand.NewPCG(1, 1)))
		h.cut(h.sites[2])
		h.grow(h.sites[2])
		pass(30 * time.Second)
		h.serve()
		newcomer := h.sites[4]
		if status, _ := newcomer.call("GET /v1/kv/lock-1?replicas=majority", ""); status != http.StatusServiceUnavailable {
			t.Errorf("a read from a majority answered %d", status)
		}
		if problem := newcomer.problem("members"); !strings.Contains(problem, "no majority") || !strings.Contains(problem, "members forget") {
			t.Errorf("the status says %q", problem)
		}
		h.check()
		h.cut(newcomer)
		newcomer.must("PUT /v1/kv/voted?replicas=majority", "1")
	})
}

func TestMergedClustersShareOneStrictBudget(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := newHistory(newWorld(t, 0), rand.New(rand.NewPCG(1, 1)))
		h.merge(h.sites[0])
		h.cut(h.sites[3])
		h.serve()
		h.check()
	})
}

func TestAMergeWithAMemberThatCannotWriteExceedsNoBudget(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := newHistory(newWorld(t, 0), rand.New(rand.NewPCG(1, 1)))
		h.fill(h.sites[1])
		h.merge(h.sites[0])
		if problem := h.sites[3].problem("rights"); !strings.Contains(problem, "merged clusters") {
			t.Errorf("the status says %q", problem)
		}
		h.serve()
		h.check()
	})
}

func TestARegionThatWasReplacedDuringACutFindsTheOthers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := newHistory(newWorld(t, 0), rand.New(rand.NewPCG(1, 1)))
		ap := h.sites[2]
		for _, step := range []func(*site){h.cut, h.restart, h.grow, h.leave} {
			step(ap)
			h.serve()
		}
		h.check()
	})
}

// Gossip draws its own order of probes, and about one order in four gives the minority no lease.
func TestAMinorityOfTwoUndoesNoLock(t *testing.T) {
	for try := range *seeds {
		t.Run(fmt.Sprint(try), func(t *testing.T) { virtual.Test(t, contestLocks) })
	}
}

func contestLocks(t *testing.T) {
	h := newHistory(newWorld(t, 0), rand.New(rand.NewPCG(1, 1)))
	h.grow(h.sites[0])
	pass(10 * time.Second)
	h.cutOff = "us"
	h.Isolate("us")
	paced(10, 15*time.Second, func(i int) { // gossip drops the three nodes of us one by one
		lock := fmt.Sprint("contested-", i)
		for _, s := range h.sites[:3] {
			if s.succeeds("PUT /v1/kv/"+lock+oneWinner[i%len(oneWinner)], s.Name, "If-None-Match", "*") {
				h.mu.Lock()
				h.values[lock] = s.Name
				h.mu.Unlock()
			}
		}
	})
	if len(h.values) == 0 {
		t.Error("the majority has granted no lock")
	}
	h.check()
}
