package replica

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/core/rights"
)

// This file carries out the handovers of strict budgets. rights/handover.go decides who may give
// and accept what. Here, those decisions become registers, and change the buckets and the holds.
//
// Without a handover, the rights of a node that stops would be unusable until their periods end.
// But the giver cannot wait for an answer, its registers arrive in any order, and either node may
// crash at any step. The invariant is that the rights are never usable at two nodes: the giver
// loses them in the flush that writes the handover, and one recipient gains them in the flush that
// deletes it.
//
// Suppose that A, B and C have 100 tokens each of a budget of 300. A has spent 40, and stops:
//
//  1. Under one commit.Tx, Stop cedes A's entitlement, empties its allowance, and writes the
//     handover. A further register has the balance of -40. The IDs of A's open holds follow, if
//     their custody passes, too. If A crashes before the flush, it keeps its 60 tokens, and no
//     peer has seen the handover.
//  2. B is the first recipient. In inherit, it waits until all these registers have arrived.
//     Otherwise, it would gain 100 by the entitlement without losing the 40.
//  3. B accepts in its declaration, and waits until that is on disk. If B spent the tokens at once
//     and then crashed, it could forget the acceptance and decline, and C would take the same 60.
//  4. A later call of inherit adds the entitlement and the balance, takes over the holds, and
//     deletes the registers, again under one commit.Tx. B now has 160 tokens. A crash keeps all of
//     this step or none of it, so B never adds the 60 twice.
//
// If the budgets were divided again in the meantime, the handover is void, and B deletes it without
// gaining anything. A rebalancing takes the same steps, but give begins it while the node keeps
// running, and it passes no holds.

// storedHandover is the register of a handover in crdt.SpaceWill. Further registers, the pages, have its balances and then its holds.
type storedHandover struct {
	rights.Handover
	Pages     int `json:"pages"`
	HoldPages int `json:"hold_pages,omitempty"`
}

// balancesPerPage keeps a page below crdt.MaxValueBytes.
const balancesPerPage = 1000

// handoverKey returns the key of a handover for page 0, and else that of a page.
func handoverKey(id rights.HandoverID, page int) string {
	name := fmt.Sprintf("%s.%d", crdt.NodeID(id.Node), id.Term)
	if page > 0 {
		name = fmt.Sprintf("%s/%d", name, page)
	}
	return crdt.RegisterKey{Space: crdt.SpaceWill, Name: name}.Encode()
}

// isPage reports whether a register is a page of a handover. The tombstone of the handover itself stays, so that no backup revives it.
func isPage(_ commit.Tx, k crdt.RegisterKey, _ crdt.Register) bool {
	return strings.Contains(k.Name, "/")
}

// handoverChanged follows the handovers that no recipient has executed yet.
func (rk *Rights) handoverChanged(tx commit.Tx, k crdt.RegisterKey, reg crdt.Register) {
	var w storedHandover
	switch {
	case k == useCountKey(rk.node.ID):
		rk.useCountChanged(tx, reg)
	case strings.HasSuffix(k.Name, "/used"):
		return
	case isPage(tx, k, reg):
		if !rk.regs.Loaded() {
			rk.holds.loadCustody(k, reg)
		}
	case reg.Deleted:
		delete(rk.handovers, k.Name)
	case json.Unmarshal(reg.Value, &w) != nil || !w.Valid() || handoverKey(w.HandoverID, 0) != k.Encode():
		rk.regs.NoteUnreadable()
	default:
		rk.handovers[k.Name] = &w
	}
	rk.signalRights()
}

// Decline prepares Stop: the node accepts no further handovers, so that none is half executed when it makes its own.
func (rk *Rights) Decline(now crdt.Instant) {
	defer rk.node.Begin(now).End()
	rk.rosters.Decline()
}

// SetLasting prepares Leave and Stop: only these members get rights from this node.
func (rk *Rights) SetLasting(now crdt.Instant, nodes []uint64) {
	defer rk.node.Begin(now).End()
	rk.rosters.SetLasting(nodes)
}

// Stop ends the use of strict budgets in this process, and hands them and the open holds to the nodes that stay, if enough do. It also
// stores for how long the refilling limits have refilled. permanent is for a node that leaves the cluster next. The caller
// flushes; if handed is true, it also makes sure that a peer receives that flush.
func (rk *Rights) Stop(now crdt.Instant, permanent bool) (handed bool, err error) {
	rk.rightsTick.Lock()
	defer rk.rightsTick.Unlock()
	reachable := rk.peers.RefillMembers(now).Ready
	tx := rk.node.Begin(now)
	defer tx.End()
	if !rk.rosters.Known() || rk.rosters.Suspended() || rk.rosters.Frozen() {
		return false, nil
	}
	rk.rosters.Decline()
	rk.rosters.SetRuns(rk.peers.PresentRuns(tx))
	rk.saveDeclarations(tx)
	if err := rk.inherit(tx); err != nil {
		return false, err
	}
	rk.holds.spendCharges(tx)
	handover, handed := rk.rosters.Handover(now.Wall, reachable, permanent)
	var tooMany error
	if handed {
		tooMany = rk.buckets.Handover.LoadBudgets(tx, handover.Until)
		handed = tooMany == nil
	}
	if handed {
		if rebalancing, due := rk.rosters.GiveToSecondRecipient(&handover); due {
			if err := rk.putRebalancing(tx, &rebalancing); err != nil {
				return false, err
			}
		}
	}
	earlier := rk.buckets.Shares()
	rk.rosters.Stop()
	if handed {
		rk.rosters.Cede(&handover)
	}
	rk.refreshShares(tx)
	if _, err := rk.putDeclaration(tx); err != nil || !handed {
		return false, cmp.Or(err, tooMany)
	}
	var e handoverContent
	withHolds := rk.rosters.PassesHolds(&handover)
	if e.balances, err = rk.buckets.Handover.CedeBudgets(tx, &handover, earlier, withHolds); err != nil {
		return false, err
	}
	if withHolds {
		if e.holds, err = rk.holds.cedeCustody(tx); err != nil {
			return false, err
		}
	}
	return true, rk.putHandover(tx, &handover, &e)
}

// rebalancingPause is the time between two attempts to make a rebalancing that fail. Each reads all buckets.
const rebalancingPause = 10 * time.Minute

// give hands entitlements to a member with a smaller part, if a rebalancing is due. The caller puts the declaration under the same tx.
func (rk *Rights) give(tx commit.Tx) error {
	if !rk.buckets.Policies().Strict || tx.Now.Mono < rk.noRebalancingUntil {
		return nil
	}
	rebalancing, due := rk.rosters.Rebalancing(tx.Now.Wall, rk.expectsHandover)
	if !due {
		return nil
	}
	if err := rk.buckets.Handover.LoadBudgets(tx, rebalancing.Until); err != nil {
		rk.noRebalancingUntil = tx.Now.Mono + rebalancingPause.Nanoseconds()
		return fmt.Errorf("this node keeps more than its part of the strict budgets: %w", err)
	}
	rk.rosters.Give(&rebalancing)
	return rk.putRebalancing(tx, &rebalancing)
}

// putRebalancing writes a rebalancing whose entitlements the rosters have given up.
func (rk *Rights) putRebalancing(tx commit.Tx, rebalancing *rights.Handover) error {
	rk.refreshShares(tx)
	balances, err := rk.buckets.Handover.GiveBudgets(tx, rebalancing)
	if err != nil {
		return err
	}
	return rk.putHandover(tx, rebalancing, &handoverContent{balances: balances})
}

// expectsHandover reports whether a node is the first recipient of a handover that is not executed yet.
func (rk *Rights) expectsHandover(node uint64) bool {
	for _, w := range rk.handovers {
		if len(w.Recipients) > 0 && w.Recipients[0].Node == node && rk.rosters.MayAccept(w.Recipients[0], w.HandoverID) {
			return true
		}
	}
	return false
}

// handoverContent is what the pages of a handover contain.
type handoverContent struct {
	balances []rights.Balance
	holds    []hold.ID
}

func (rk *Rights) putHandover(tx commit.Tx, w *rights.Handover, e *handoverContent) error {
	stored := storedHandover{Handover: *w}
	for page := range slices.Chunk(e.balances, balancesPerPage) {
		stored.Pages++
		if err := rk.putJSON(tx, handoverKey(w.HandoverID, stored.Pages), page); err != nil {
			return err
		}
	}
	for page := range slices.Chunk(e.holds, holdsPerPage) {
		stored.HoldPages++
		key := handoverKey(w.HandoverID, stored.Pages+stored.HoldPages)
		if err := rk.regs.Put(tx, key, crdt.Register{Value: hold.EncodeIDs(page)}, 0); err != nil {
			return err
		}
	}
	return rk.putJSON(tx, handoverKey(w.HandoverID, 0), stored)
}

// inherit accepts and executes the handovers for which this node is the recipient. The caller puts the declaration under the same tx.
func (rk *Rights) inherit(tx commit.Tx) error {
	for _, name := range slices.Sorted(maps.Keys(rk.handovers)) {
		w := rk.handovers[name]
		if !rk.rosters.IsRecipient(&w.Handover) {
			continue
		}
		e, complete, err := rk.readHandoverContent(w)
		if err != nil {
			return err
		}
		if !complete || !rk.rosters.Accept(&w.Handover) {
			continue
		}
		if rk.rosters.Void(&w.Handover) {
			e = handoverContent{}
		}
		if err := rk.buckets.Handover.InheritBudgets(tx, rk.rosters.Inheritance(&w.Handover), e.balances); err != nil {
			return err
		}
		rk.rosters.Execute(&w.Handover)
		rk.refreshShares(tx)
		if err := rk.holds.inherit(tx, e.holds); err != nil {
			return err
		}
		for page := range w.Pages + w.HoldPages + 1 {
			if err := rk.regs.Put(tx, handoverKey(w.HandoverID, page), crdt.Register{Deleted: true}, 0); err != nil {
				return err
			}
		}
	}
	return nil
}

// readHandoverContent reads the pages of a handover. complete is false while one has not arrived.
func (rk *Rights) readHandoverContent(w *storedHandover) (e handoverContent, complete bool, err error) {
	for number := range w.Pages + w.HoldPages {
		reg, found, err := rk.regs.Get(handoverKey(w.HandoverID, number+1))
		if err != nil || !found || reg.Deleted {
			return handoverContent{}, false, err
		}
		if !e.add(reg.Value, number >= w.Pages) {
			rk.regs.NoteUnreadable() // one unreadable handover must not block the others
			return handoverContent{}, false, nil
		}
	}
	return e, true, nil
}

// add takes a page, and reports whether it is readable.
func (e *handoverContent) add(page []byte, ofHolds bool) bool {
	if ofHolds {
		ids, ok := hold.DecodeIDs(page)
		e.holds = append(e.holds, ids...)
		return ok
	}
	var balances []rights.Balance
	err := json.Unmarshal(page, &balances)
	e.balances = append(e.balances, balances...)
	return err == nil
}
