package replica

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/register"
	"github.com/openclaw/clawd/internal/core/rights"
)

// releasePage is a register in crdt.SpaceWill with shortfalls of one node. Its next release overwrites it.
type releasePage struct {
	Roster     uint64             `json:"roster"`
	Shortfalls []rights.Shortfall `json:"shortfalls"`
}

// releaseLife is the time after which a page may be collected: its node may never return.
const releaseLife = 24 * time.Hour

func releaseKey(node uint64, page int) string {
	return crdt.RegisterKey{Space: crdt.SpaceWill, Name: fmt.Sprintf("%s/release/%d", crdt.NodeID(node), page)}.Encode()
}

// adoptAndRelease adopts the newest roster, and lists the buckets that were not full in the capacity which this node loses by it. After
// an error, their tokens are lost.
func (rk *Rights) adoptAndRelease(tx commit.Tx) error {
	defer func() {
		if rk.postponed == nil {
			rk.buckets.Handover.ForgetPartlyFilled()
		}
	}()
	if rk.postponed == nil {
		return nil
	}
	var err error
	if rk.rosters.Newer(rk.postponed) {
		err = rk.buckets.Handover.FindPartlyFilled(tx.Now)
	}
	if !rk.adoptRoster(tx) || !rk.rosters.Releases() || err != nil {
		return err
	}
	rk.refreshShares(tx)
	shortfalls, err := rk.buckets.Handover.Shortfalls(tx)
	if err != nil {
		return err
	}
	pages := 0
	for part := range slices.Chunk(shortfalls, balancesPerPage) {
		value, err := json.Marshal(releasePage{rk.rosters.Version(), part})
		if err != nil {
			return err
		}
		reg := crdt.Register{Value: value, ExpiresAt: tx.Now.Wall + releaseLife.Milliseconds()}
		if err := rk.regs.Put(tx, releaseKey(uint64(rk.node.ID), pages), reg, register.Quiet); err != nil {
			return err
		}
		pages++
	}
	rk.rosters.Released(pages)
	return nil
}

// conclude ends the transition to the newest roster if the nodes have agreed on it. The caller puts the declaration under the same tx.
func (rk *Rights) conclude(tx commit.Tx) (err error) {
	h, may, overdue := rk.rosters.Concludable(tx.Now.Mono)
	if !may {
		return nil
	}
	if h != nil {
		rk.refreshShares(tx)
		if err = rk.deductShortfalls(tx, h); err != nil {
			h = nil
		}
		if errors.Is(err, errPageMissing) || errors.Is(err, bucket.ErrUnknownLimit) {
			err = nil
			if !overdue {
				return nil
			}
		}
	}
	rk.rosters.Conclude(tx.Now.Mono, h)
	rk.refreshShares(tx)
	return err
}

var errPageMissing = errors.New("a page of a release has not arrived")

func (rk *Rights) deductShortfalls(tx commit.Tx, h *rights.Transition) error {
	var all []rights.Shortfall
	for i, release := range h.Releases {
		for number := range release.Pages {
			reg, _, err := rk.regs.Get(releaseKey(h.Nodes[i], number))
			if err != nil {
				return err
			}
			var page releasePage
			if json.Unmarshal(reg.Value, &page) != nil || page.Roster != release.Roster {
				return errPageMissing
			}
			all = append(all, page.Shortfalls...)
		}
	}
	return rk.buckets.Handover.DeductShortfalls(tx, h, all)
}

// Leave prepares Stop: it asks the others for a roster without this node, and reports whether they can agree on one. The caller then
// lets the node run for as long as Leaving is true.
func (rk *Rights) Leave(now crdt.Instant, permanent bool) bool {
	m := rk.peers.RefillMembers(now)
	tx := rk.node.Begin(now)
	defer tx.End()
	defer rk.signalRights()
	rk.rosters.Decline()
	rk.followMembers(tx, &m)
	if !permanent && rk.rosters.WouldGather(m.Ready) {
		return false
	}
	strays := 0
	for _, o := range rk.holds.occupiedPlaces(tx) {
		strays += len(o.Strays)
	}
	return strays <= rights.MaxListed && rk.rosters.Leave()
}

// Leaving reports whether the others have yet to take over this node's part.
func (rk *Rights) Leaving() bool {
	defer rk.node.Read().End()
	return rk.rosters.Leaving()
}

// Joining reports whether this node is about to get its part.
func (rk *Rights) Joining() bool {
	defer rk.node.Read().End()
	inherits := rk.rosters.ExpectsRebalancing() || rk.expectsHandover(uint64(rk.node.ID))
	awaitsDisk := len(rk.unsaved) > 0 // a horizon and places count only once they are stored
	return rk.rosters.Frozen() && rk.caughtUp || rk.rosters.Joining() || inherits || awaitsDisk
}
