package replica

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/core/register"
)

// A node stores whose custody has moved (see hold.Table.Moved) in pages of crdt.SpaceWill.

const (
	// holdsPerPage keeps a page below crdt.MaxValueBytes.
	holdsPerPage = 50_000
	// custodyLife is the time after which a page may be collected: its node may never return. Its holds have ended long before.
	custodyLife = 30 * 24 * time.Hour
)

func custodyPrefix(node crdt.NodeID) string { return node.String() + "/custody/" }

// cedeCustody gives up the custody of the open holds under strict limits, and returns them.
func (b *Holds) cedeCustody(tx commit.Tx) ([]hold.ID, error) {
	policies := b.buckets.Policies()
	ids := b.table.CedeCustody(func(bucket string) bool { return policies.Of(bucket).Strict })
	if len(ids) == 0 {
		return nil, nil
	}
	return ids, b.saveCustody(tx)
}

// inherit takes the custody of the holds in a handover. The caller has added the balances of the handover.
func (b *Holds) inherit(tx commit.Tx, ids []hold.ID) error {
	if len(ids) == 0 {
		return nil
	}
	b.table.Inherit(tx.Now.Mono, ids)
	return b.saveCustody(tx)
}

func (b *Holds) saveCustody(tx commit.Tx) error {
	pages := slices.Collect(slices.Chunk(b.table.Moved(tx.Now), holdsPerPage))
	b.custodyPages = max(b.custodyPages, len(pages))
	for number := range b.custodyPages {
		reg := crdt.Register{Deleted: true}
		if number < len(pages) {
			reg = crdt.Register{Value: hold.EncodeIDs(pages[number]), ExpiresAt: tx.Now.Wall + custodyLife.Milliseconds()}
		}
		key := crdt.RegisterKey{Space: crdt.SpaceWill, Name: fmt.Sprint(custodyPrefix(b.node.ID), number)}
		if err := b.regs.Put(tx, key.Encode(), reg, register.Quiet); err != nil {
			return err
		}
	}
	return nil
}

// loadCustody takes a register of crdt.SpaceWill from the disk, if it is a page of this node.
func (b *Holds) loadCustody(key crdt.RegisterKey, reg crdt.Register) {
	if !strings.HasPrefix(key.Name, custodyPrefix(b.node.ID)) {
		return
	}
	b.custodyPages++
	if reg.Deleted {
		return
	}
	ids, ok := hold.DecodeIDs(reg.Value)
	if !ok {
		b.regs.NoteUnreadable()
	}
	b.table.LoadMoved(ids)
}
