package whole

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/test/virtual"
)

// absent has the members that stay listed although they do not run, as in an Auto Scaling group.
type absent struct {
	stopped  []*site // with their volumes
	stranded []*site // stopped during a fault, so that they may have kept their parts
	lost     []*site // and not forgotten
	isShort  bool    // one of only two nodes was lost

	// While a member is absent, only the first change of members gets a roster. Nodes that enter
	// later have no strict slots.
	hasChanged bool
	late       []*site
}

// isConnected reports whether all running nodes can store and exchange their changes.
func (h *history) isConnected() bool { return h.cutOff == "" && h.full == nil }

func (h *history) isHealthy() bool { return h.isConnected() && len(h.lost)+len(h.stranded) == 0 }

func (h *history) noteChange() { h.hasChanged = len(h.lost) > 0 }

func (h *history) enter(s *site) {
	h.sites = append(h.sites, s)
	if h.hasChanged || len(h.lost) > 0 && !h.isConnected() {
		h.late = append(h.late, s)
	}
	h.noteChange()
	if len(h.lost) > 0 {
		pass(3 * time.Second) // so that the order of two entries is clear
	}
}

// scaleIn stops nodes until three remain. With fewer voters, the manual does not exclude that
// returning groups form two majorities.
func (h *history) scaleIn(s *site) {
	if len(h.sites) <= 3 {
		h.grow(s)
	}
	for len(h.sites) > 3 {
		s = pick(h.chance, h.sites...)
		if s == h.full {
			h.free()
		}
		h.t.Log("stop", s.Name)
		s.stop()
		h.remove(s)
		h.stopped = append(h.stopped, s)
		if !h.isHealthy() {
			h.stranded = append(h.stranded, s)
		}
	}
}

// scaleOut starts two nodes, on kept volumes if there are any.
func (h *history) scaleOut(s *site) {
	for range min(2, maxSites-len(h.sites)) {
		if len(h.stopped) == 0 {
			h.add(s)
		} else {
			h.resume(pick(h.chance, h.stopped...))
		}
	}
}

// resume starts stopped nodes at once. They discover the running machines.
func (h *history) resume(group ...*site) {
	for _, s := range group {
		h.t.Log("start", s.Name)
		s.Join = nil
		for _, other := range slices.Concat(h.sites, group) {
			s.Join = append(s.Join, other.GossipAddr)
		}
		s.launch()
	}
	for _, s := range group {
		h.enter(s.awaitReady())
	}
	h.stopped = slices.DeleteFunc(h.stopped, (*site).runs)
	h.stranded = slices.DeleteFunc(h.stranded, (*site).runs)
}

// lose replaces a machine and its disk. Nobody forgets the lost member.
func (h *history) lose(s *site) {
	h.free()
	h.heal()
	h.resume(slices.Clone(h.stranded)...)
	pass(10 * time.Second) // the peers get its last writes
	h.t.Log("lose", s.Name)
	h.isShort = h.isShort || len(h.sites) < 3
	s.destroy()
	h.remove(s)
	h.lost = append(h.lost, s)
	pass(15 * time.Second)
	h.add(pick(h.chance, h.sites...))
}

// repair follows the runbook. Members that have stopped in order stay stopped, unless all nodes
// with a part of the strict limits are lost.
func (h *history) repair(s *site) {
	if h.isHealthy() {
		return
	}
	h.free()
	h.heal()
	h.resume(slices.Clone(h.stranded)...)
	h.meet(h.sites...)
	for i, lost := range h.lost {
		h.t.Log("forget", lost.Name)
		request := fmt.Sprintf(`{"member":%q,"accept_risk":true}`, lost.Name)
		if i < len(h.lost)-1 {
			s.call("POST /v1/cluster/forget", request) // only the last call can divide the budgets
		} else {
			s.must("POST /v1/cluster/forget", request)
		}
	}
	mayHaveLostAll := len(h.lost) >= 2
	h.absent = absent{stopped: h.stopped}
	pass(10 * time.Second)
	if mayHaveLostAll && strings.Contains(s.problem("rights"), allPartsLost) {
		h.resume(slices.Clone(h.stopped)...)
		pass(10 * time.Second)
	}
}

// coldStart stops all nodes in turn, while the last two serve. Some nodes then start before the rest.
func (h *history) coldStart(s *site) {
	h.repair(s)
	order := slices.Clone(h.sites)
	h.chance.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	h.stopAll(order)
	if h.chance.IntN(2) == 0 {
		h.chance.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	}
	first := max(1, len(order)-1-h.chance.IntN(2))
	h.resume(order[:first]...)
	h.serve()
	if first >= 2 && first == len(order)-1 {
		h.demandMajority()
	}
	h.resume(order[first:]...)
	h.meet(h.sites...)
}

func (h *history) stopAll(order []*site) {
	for _, s := range order {
		if len(h.sites) == 2 {
			h.serve()
		}
		h.t.Log("stop", s.Name)
		s.stop()
		h.remove(s)
	}
}

// restartInOutage restarts a survivor while a region with a minority is down. The survivors must
// keep their majority, unless stopped members leave them too few.
func (h *history) restartInOutage(s *site) {
	h.repair(s)
	if len(h.sites) < 5 {
		h.grow(s)
	}
	h.demandMajority()
	pass(10 * time.Second) // so that all nodes know of the new votes
	all := slices.Clone(h.sites)
	survivors := slices.DeleteFunc(slices.Clone(all), func(other *site) bool { return other.Name[:2] == s.Name[:2] })
	if 2*len(survivors) <= len(all) {
		if len(survivors) == 0 {
			return // All nodes are in one region.
		}
		s = survivors[0]
		survivors = slices.DeleteFunc(slices.Clone(all), func(other *site) bool { return other.Name[:2] == s.Name[:2] })
	}
	h.cut(s)
	h.restart(pick(h.chance, survivors...))
	if 2*len(survivors) > len(all)+len(h.stopped) {
		h.sites = survivors
		h.demandMajority()
		h.sites = all
	}
}

// scene runs fixed steps on three nodes without a policy.
func scene(t *testing.T, steps func(*history)) {
	virtual.Test(t, func(t *testing.T) {
		h := newPlainHistory(newWorld(t, 0), rand.New(rand.NewPCG(1, 1)))
		defer h.explainFailure()
		steps(h)
		h.demandService()
		h.check()
	})
}

func TestStoppedMembersGetNoPartOfANewPool(t *testing.T) {
	scene(t, func(h *history) {
		h.scaleIn(h.sites[0])
		h.beginPool(h.sites[0])
	})
}

func TestStoppedMembersDoNotKeepAPoolFromALostMembersPart(t *testing.T) {
	scene(t, func(h *history) {
		h.beginPool(h.sites[0])
		h.scaleIn(h.sites[0])
		h.lose(h.sites[0])
		h.repair(h.sites[0])
	})
}

func TestTheFirstTeamNeedsNoStoppedMember(t *testing.T) {
	scene(t, func(h *history) {
		h.scaleIn(h.sites[0])
		h.beginTeam(h.sites[0])
		h.scaleOut(h.sites[0])
	})
}

func TestAReplacementGrantsSlotsWhileAMemberIsDown(t *testing.T) {
	scene(t, func(h *history) {
		h.beginSlots(h.sites[0])
		h.lose(h.sites[2])
	})
}

func TestNewMembersDivideTheLimitsWhenAllEarlierOnesAreForgotten(t *testing.T) {
	scene(t, func(h *history) {
		h.beginSlots(h.sites[0])
		for range 4 { // the founders, and the first replacement
			h.lose(h.sites[0])
		}
		h.repair(h.sites[0])
		h.demandSlots()
	})
}

func TestANewNodeAcceptsAStrictLimitWhileAMemberIsDown(t *testing.T) {
	scene(t, func(h *history) {
		h.beginBudget(h.sites[0])
		h.lose(h.sites[2])
		h.add(h.sites[0])
		h.beginTeam(h.sites[3])
	})
}

func TestANodeThatRestartsDuringACrashGrantsSlots(t *testing.T) {
	scene(t, func(h *history) {
		h.beginSlots(h.sites[0])
		restarting, crashed := h.sites[1], h.sites[2]
		h.sites = h.sites[:1]
		restarting.stop()
		crashed.destroy()
		h.lost = []*site{crashed}
		h.resume(restarting)
	})
}

func TestReturningMembersFormNoSecondMajority(t *testing.T) {
	scene(t, func(h *history) {
		h.grow(h.sites[2])
		returning := slices.Clone(h.sites[3:])
		h.stopAll(returning)
		h.cut(h.sites[2])
		h.resume(returning...)
		pass(20 * time.Second)
		h.serve()
	})
}

func TestMembersThatHaveMissedAPolicyReportTheirIsolation(t *testing.T) {
	scene(t, func(h *history) {
		h.grow(h.sites[0])
		returning := slices.Clone(h.sites[1:3])
		h.stopAll(returning)
		h.stopped = slices.Clone(returning)
		h.beginBudget(h.sites[0])
		h.beginSlots(h.sites[0])
		h.cut(h.sites[0])
		h.resume(returning...)
		if informed := h.informed("bots"); len(informed) != 3 {
			h.t.Errorf("%d nodes have the policy, but only three were running", len(informed))
		}
		h.serve()
	})
}

func TestThreeOfFiveNodesKeepTheirMajorityWhenOneRestarts(t *testing.T) {
	scene(t, func(h *history) {
		h.add(h.sites[1])
		h.add(h.sites[2])
		h.restartInOutage(h.sites[2])
	})
}

func TestMembersThatReturnOnOppositeSidesFormNoTwoMajorities(t *testing.T) {
	scene(t, func(h *history) {
		h.grow(h.sites[2])
		h.add(h.sites[0])
		h.demandMajority()
		pass(10 * time.Second)
		returning := slices.Clone(h.sites[4:]) // one in the region that is cut off, and one outside
		h.stopAll(returning)
		pass(10 * time.Second)
		h.cut(h.sites[2])
		h.resume(returning...)
		pass(20 * time.Second)
		if winners, _ := h.serve(); len(winners) > 0 {
			h.t.Errorf("%v have granted a lock with half of the members", winners)
		}
	})
}

func TestMembersThatStoppedFirstWaitForTheLastOnes(t *testing.T) {
	scene(t, func(h *history) {
		h.grow(h.sites[2])
		order := slices.Clone(h.sites)
		h.stopAll(order)
		h.resume(order[:3]...)
		pass(10 * time.Second)
		h.serve()
		order[0].awaitProblem("members", "has no vote until it has caught up with", order[3].Name, order[4].Name)
		h.resume(order[3])
		h.demandMajority()
		h.resume(order[4])
	})
}

func TestAReturningNodeCountsTheRefillOfItsAbsence(t *testing.T) {
	scene(t, func(h *history) {
		busy, returning := h.sites[0], h.sites[2]
		busy.must("PUT /v1/policies/steady", `{"capacity":20,"refill_rate":2,"interval_seconds":1}`)
		busy.must("PUT /v1/policies/greedy", `{"capacity":20,"refill_rate":20,"interval_seconds":3600}`)
		returning.stop()
		busy.consume("greedy", 20)
		paced(1, time.Minute, func(int) { busy.consume("steady", 1) })
		returning.start()
		if steady, greedy := returning.consume("steady", 10), returning.consume("greedy", 1); !steady || greedy {
			h.t.Errorf("an agent within its rate is admitted: %v; an exhausted agent: %v", steady, greedy)
		}
	})
}

func TestAnyTwoOfThreeNodesStartAndServe(t *testing.T) {
	scene(t, func(h *history) {
		h.scaleIn(h.sites[0])
		for missing := range 3 {
			order := slices.Clone(h.sites)
			h.stopAll(order)
			h.resume(order[(missing+1)%3], order[(missing+2)%3])
			h.demandMajority()
			h.resume(order[missing])
		}
	})
}
