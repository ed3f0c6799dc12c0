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

// storedWill is the register of a will in crdt.SpaceWill. Further registers, the pages, have its balances and then its holds.
type storedWill struct {
	rights.Will
	Pages     int `json:"pages"`
	HoldPages int `json:"hold_pages,omitempty"`
}

// balancesPerPage keeps a page below crdt.MaxValueBytes.
const balancesPerPage = 1000

// willKey returns the key of a will for page 0, and else that of a page.
func willKey(id rights.WillID, page int) string {
	name := fmt.Sprintf("%s.%d", crdt.NodeID(id.Node), id.Term)
	if page > 0 {
		name = fmt.Sprintf("%s/%d", name, page)
	}
	return crdt.RegisterKey{Space: crdt.SpaceWill, Name: name}.Encode()
}

// isPage reports whether a register is a page of a will. The tombstone of the will itself stays, so that no backup revives it.
func isPage(_ commit.Tx, k crdt.RegisterKey, _ crdt.Register) bool {
	return strings.Contains(k.Name, "/")
}

// willChanged follows the wills that no heir has executed yet.
func (rk *Rights) willChanged(tx commit.Tx, k crdt.RegisterKey, reg crdt.Register) {
	var w storedWill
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
		delete(rk.wills, k.Name)
	case json.Unmarshal(reg.Value, &w) != nil || !w.Valid() || willKey(w.WillID, 0) != k.Encode():
		rk.regs.NoteUnreadable()
	default:
		rk.wills[k.Name] = &w
	}
	rk.signalRights()
}

// Decline prepares Stop: the node accepts no further wills, so that none is half executed when it makes its own.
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
	rk.saveStatements(tx)
	if err := rk.inherit(tx); err != nil {
		return false, err
	}
	rk.holds.spendCharges(tx)
	will, handed := rk.rosters.Will(now.Wall, reachable, permanent)
	var tooMany error
	if handed {
		tooMany = rk.buckets.Handover.LoadBudgets(tx, will.Until)
		handed = tooMany == nil
	}
	if handed {
		if gift, due := rk.rosters.GiveToSecondHeir(&will); due {
			if err := rk.putGift(tx, &gift); err != nil {
				return false, err
			}
		}
	}
	earlier := rk.buckets.Shares()
	rk.rosters.Stop()
	if handed {
		rk.rosters.Cede(&will)
	}
	rk.refreshShares(tx)
	if _, err := rk.putStatement(tx); err != nil || !handed {
		return false, cmp.Or(err, tooMany)
	}
	var e estate
	withHolds := rk.rosters.PassesHolds(&will)
	if e.balances, err = rk.buckets.Handover.CedeBudgets(tx, &will, earlier, withHolds); err != nil {
		return false, err
	}
	if withHolds {
		if e.holds, err = rk.holds.bequeath(tx); err != nil {
			return false, err
		}
	}
	return true, rk.putWill(tx, &will, &e)
}

// giftPause is the time between two attempts to make a gift that fail. Each reads all buckets.
const giftPause = 10 * time.Minute

// give hands seats to a member with a smaller part, if a gift is due. The caller puts the statement under the same tx.
func (rk *Rights) give(tx commit.Tx) error {
	if !rk.buckets.Policies().Strict || tx.Now.Mono < rk.noGiftUntil {
		return nil
	}
	gift, due := rk.rosters.Gift(tx.Now.Wall, rk.expectsWill)
	if !due {
		return nil
	}
	if err := rk.buckets.Handover.LoadBudgets(tx, gift.Until); err != nil {
		rk.noGiftUntil = tx.Now.Mono + giftPause.Nanoseconds()
		return fmt.Errorf("this node keeps more than its part of the strict budgets: %w", err)
	}
	rk.rosters.Give(&gift)
	return rk.putGift(tx, &gift)
}

// putGift writes a gift whose seats the rosters have given up.
func (rk *Rights) putGift(tx commit.Tx, gift *rights.Will) error {
	rk.refreshShares(tx)
	balances, err := rk.buckets.Handover.GiveBudgets(tx, gift)
	if err != nil {
		return err
	}
	return rk.putWill(tx, gift, &estate{balances: balances})
}

// expectsWill reports whether a node is the first heir of a will that is not executed yet.
func (rk *Rights) expectsWill(node uint64) bool {
	for _, w := range rk.wills {
		if len(w.Heirs) > 0 && w.Heirs[0].Node == node && rk.rosters.MayAccept(w.Heirs[0], w.WillID) {
			return true
		}
	}
	return false
}

// estate is what the pages of a will contain.
type estate struct {
	balances []rights.Balance
	holds    []hold.ID
}

func (rk *Rights) putWill(tx commit.Tx, w *rights.Will, e *estate) error {
	stored := storedWill{Will: *w}
	for page := range slices.Chunk(e.balances, balancesPerPage) {
		stored.Pages++
		if err := rk.putJSON(tx, willKey(w.WillID, stored.Pages), page); err != nil {
			return err
		}
	}
	for page := range slices.Chunk(e.holds, holdsPerPage) {
		stored.HoldPages++
		key := willKey(w.WillID, stored.Pages+stored.HoldPages)
		if err := rk.regs.Put(tx, key, crdt.Register{Value: hold.EncodeIDs(page)}, 0); err != nil {
			return err
		}
	}
	return rk.putJSON(tx, willKey(w.WillID, 0), stored)
}

// inherit accepts and executes the wills whose heir this node is. The caller puts the statement under the same tx.
func (rk *Rights) inherit(tx commit.Tx) error {
	for _, name := range slices.Sorted(maps.Keys(rk.wills)) {
		w := rk.wills[name]
		if !rk.rosters.IsHeir(&w.Will) {
			continue
		}
		e, complete, err := rk.readEstate(w)
		if err != nil {
			return err
		}
		if !complete || !rk.rosters.Accept(&w.Will) {
			continue
		}
		if rk.rosters.Void(&w.Will) {
			e = estate{}
		}
		if err := rk.buckets.Handover.InheritBudgets(tx, rk.rosters.Inheritance(&w.Will), e.balances); err != nil {
			return err
		}
		rk.rosters.Execute(&w.Will)
		rk.refreshShares(tx)
		if err := rk.holds.inherit(tx, e.holds); err != nil {
			return err
		}
		for page := range w.Pages + w.HoldPages + 1 {
			if err := rk.regs.Put(tx, willKey(w.WillID, page), crdt.Register{Deleted: true}, 0); err != nil {
				return err
			}
		}
	}
	return nil
}

// readEstate reads the pages of a will. complete is false while one has not arrived.
func (rk *Rights) readEstate(w *storedWill) (e estate, complete bool, err error) {
	for number := range w.Pages + w.HoldPages {
		reg, found, err := rk.regs.Get(willKey(w.WillID, number+1))
		if err != nil || !found || reg.Deleted {
			return estate{}, false, err
		}
		if !e.add(reg.Value, number >= w.Pages) {
			rk.regs.NoteUnreadable() // one unreadable will must not block the others
			return estate{}, false, nil
		}
	}
	return e, true, nil
}

// add takes a page, and reports whether it is readable.
func (e *estate) add(page []byte, ofHolds bool) bool {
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
