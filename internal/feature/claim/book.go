package claim

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/register"
	"github.com/openclaw/clawd/internal/core/replication"
)

// Book finds and writes the claims of a node. A claim and the rows that it describes must enter one flush, so callers change both
// under one commit.Tx.
type Book struct {
	node  *commit.Node
	regs  *register.Store
	peers *replication.State

	others atomic.Pointer[[]crdt.NodeID] // the other nodes that may have claims; the list is replaced, never changed
	lives  []func() time.Duration

	// Another run of this node may reverse an own claim that this process has as applied: an earlier run if the store comes from a
	// backup, or a process on a copy of the store. Until this process has caught up with that run, it therefore resolves no claims.
	// The state lock guards these.
	behind    bool
	copyEnded int64 // mono ns by which a process on a copy has ended
	postponed []func(commit.Tx) error
}

// maxPostponed bounds the claims that wait in memory. The collection walk resolves the others.
const maxPostponed = 100_000

// copyLingers is how long a process on a copy of the store may run after its last claim has arrived. The older of two such processes
// exits within seconds after it has learned of the newer one.
const copyLingers = 10 * time.Second

// NewBook returns the book of a node, and adds its hooks. restored reports that the store comes from a backup.
func NewBook(node *commit.Node, regs *register.Store, peers *replication.State, restored bool) *Book {
	b := &Book{node: node, regs: regs, peers: peers, behind: restored}
	b.others.Store(new([]crdt.NodeID))
	peers.Add(replication.Hooks{PeerAdded: b.updateOthers, Tick: b.updateOthers})
	peers.Add(replication.Hooks{Tick: b.resolvePostponed})
	return b
}

// afterCatchingUp returns a function that calls resolve, at once or when this process has caught up.
func (b *Book) afterCatchingUp(resolve func(commit.Tx, ID) error) func(commit.Tx, ID) error {
	return func(tx commit.Tx, id ID) error {
		if !b.behind {
			return resolve(tx, id)
		}
		if len(b.postponed) < maxPostponed {
			b.postponed = append(b.postponed, func(tx commit.Tx) error { return resolve(tx, id) })
		}
		return nil
	}
}

// ifClaimed returns a function that calls resolve only if this node has a claim. Nearly all claims
// of peers are uncontested, and one lookup shows that.
func (b *Book) ifClaimed(resolve func(commit.Tx, ID) error) func(commit.Tx, ID) error {
	return func(tx commit.Tx, id ID) error {
		_, found, err := b.regs.Get(id.Key(b.node.ID).Encode())
		if err != nil || !found {
			return err
		}
		return resolve(tx, id)
	}
}

// resolvePostponed resolves the postponed claims once this node has all that the reachable members have.
func (b *Book) resolvePostponed(tx commit.Tx) {
	if !b.behind || tx.Now.Mono < b.copyEnded {
		return
	}
	if others := b.peers.Others(tx); len(others) > 0 {
		others = slices.DeleteFunc(others, func(n crdt.NodeID) bool {
			_, alive, _ := b.peers.Heard(tx, n)
			return !alive
		})
		if _, known := b.peers.CaughtUp(tx, others...); !known || len(others) == 0 {
			return
		}
	}
	postponed := b.postponed
	b.behind, b.postponed = false, nil
	for _, resolve := range postponed {
		if err := resolve(tx); err != nil {
			b.node.Store.Fail(err) // otherwise both nodes would keep their effects
			return
		}
	}
}

// Space returns a space of claims. life returns how long its claims last at most. The book calls resolve when the winner of an ID
// may have changed; resolve then applies or reverses the effects of the own claim.
func (b *Book) Space(id byte, life func() time.Duration, resolve func(commit.Tx, ID) error) register.Space {
	b.lives = append(b.lives, life)
	resolve = b.afterCatchingUp(b.ifClaimed(resolve))
	return register.Space{
		ID: id, ShortLived: true,
		Changed: func(tx commit.Tx, key crdt.RegisterKey, reg crdt.Register) {
			if b.peers.WrittenOnCopy(tx, &reg) {
				b.behind = true
				b.copyEnded = tx.Now.Mono + copyLingers.Nanoseconds()
			}
			if id, node, ok := ParseKey(key); ok && node != b.node.ID && reg.Visible(tx.Now.Wall) {
				if err := resolve(tx, id); err != nil {
					b.node.Store.Fail(err) // otherwise both nodes would keep their effects
				}
			}
		},
		// The end of a membership decides claims, too, and may have been learned after them. A restart loses the postponed claims.
		Examine: func(previous, key string, _ crdt.Register) func(commit.Tx) error {
			// The claims of an ID are adjacent, but in the form of schema 5, each is followed by its charge.
			if !differInNodeOnly(strings.TrimSuffix(previous, ChargeMark), key) {
				return nil
			}
			id, _, ok := Parse(key)
			if !ok {
				return nil
			}
			return func(tx commit.Tx) error { return errors.Join(b.spreadOrphans(tx, id), resolve(tx, id)) }
		},
		Collect: func(tx commit.Tx, key crdt.RegisterKey, _ crdt.Register) bool { return !b.decides(tx, key) },

		NeededUntil: func(key string, reg crdt.Register) int64 { return neededUntil(key, &reg, life) },
	}
}

// spreadOrphans republishes the claims that former members have left for a contested ID. A node rewrites such a claim when it learns
// of its competitor, and from then on sends only the new version. If that version is lost with the node, some members have the old one and
// others have none, although their version vectors are equal. They would choose different winners.
func (b *Book) spreadOrphans(tx commit.Tx, id ID) error {
	gone := b.Gone(tx)
	for _, n := range *b.others.Load() {
		if !gone(n) {
			continue
		}
		key := id.Key(n).Encode()
		reg, found, err := b.regs.Get(key)
		if err != nil {
			return err
		}
		if found && reg.Visible(tx.Now.Wall) && b.peers.NodeOf(tx, reg.Origin) == n {
			b.regs.Republish(tx, key, reg.Origin)
		}
	}
	return nil
}

// decides reports whether an expired claim of another node still counts, because the claim of this node for the same ID has not
// expired.
func (b *Book) decides(tx commit.Tx, key crdt.RegisterKey) bool {
	id, node, ok := ParseKey(key)
	if !ok || node == b.node.ID {
		return false
	}
	own, found, err := b.regs.Get(id.Key(b.node.ID).Encode())
	return err != nil || found && own.Visible(tx.Now.Wall)
}

// claimsAfterLeaving is how long the claims of a node are looked up after it left: a claim decides against claims that were made
// within its life for as long as those last. A day is for clocks and late messages.
func claimsAfterLeaving(life time.Duration) time.Duration { return 2*life + 24*time.Hour }

// updateOthers updates the list of nodes that may have claims. Each claim is looked up for all of them, so nodes that were replaced
// long ago must leave the list: otherwise every event costs more with each node that the cluster ever had.
func (b *Book) updateOthers(tx commit.Tx) {
	var life time.Duration
	for _, of := range b.lives {
		life = max(life, of())
	}
	list := slices.DeleteFunc(b.peers.Peers(tx), func(n crdt.NodeID) bool {
		ended, former := b.peers.Ended(tx, n)
		return former && tx.Now.Wall >= ended+claimsAfterLeaving(life).Milliseconds()
	})
	if !slices.Equal(list, *b.others.Load()) {
		b.others.Store(&list)
	}
}

// Gone reports whether a node is a former member. It is the argument of Winner and its like.
func (b *Book) Gone(tx commit.Tx) func(crdt.NodeID) bool {
	return func(n crdt.NodeID) bool {
		_, former := b.peers.Ended(tx, n)
		return former
	}
}

// Find returns the claims of an ID that this node knows, including expired ones that are not deleted yet. none reports that this
// node has no register for the ID, not even an empty one.
func Find[C Claim](
	_ commit.Tx, b *Book, id ID, decode func(crdt.NodeID, *crdt.Register) (C, bool),
) (found []C, none bool, err error) {
	for _, n := range append(slices.Clip(*b.others.Load()), b.node.ID) {
		reg, ok, err := b.regs.Get(id.Key(n).Encode())
		if err != nil {
			return nil, false, err
		}
		none = !ok // in the end, that of this node
		if !ok || len(reg.Value) == 0 {
			continue
		}
		c, readable := decode(n, &reg)
		if !readable {
			b.regs.NoteUnreadable()
			continue
		}
		found = append(found, c)
	}
	return found, none, nil
}

// Lookup is an ID with what was found out about it before the state lock was taken: nearly every ID is new, and the lookup has to
// ask the disk. Lookup{ID: id} knows nothing.
type Lookup struct {
	ID     ID
	key    string         // of the own claim
	others *[]crdt.NodeID // at the time of the lookup
	absent register.Absence
}

// LookUp looks for the claims of an ID.
func (b *Book) LookUp(id ID) Lookup {
	l := Lookup{ID: id, key: id.Key(b.node.ID).Encode(), others: b.others.Load()}
	keys := append(make([]string, 0, 1+len(*l.others)), l.key)
	for _, n := range *l.others {
		keys = append(keys, id.Key(n).Encode())
	}
	l.absent = b.regs.Absent(keys)
	return l
}

// FoundNone reports that the ID had no claim at the time of the lookup.
func (l *Lookup) FoundNone() bool { return l.absent.Proven() }

// Unclaimed reports whether it is certain that there is still no claim.
func (b *Book) Unclaimed(tx commit.Tx, l *Lookup) bool {
	return l.others == b.others.Load() && b.regs.StillAbsent(tx, l.absent)
}

// Write writes the claim of this node. detail is that of a usage event.
func (b *Book) Write(tx commit.Tx, id ID, value []byte, detail Detail, expires int64) error {
	return b.regs.Put(tx, id.Key(b.node.ID).Encode(), crdt.Register{Value: value, Meta: detail.Encode(), ExpiresAt: expires}, 0)
}

// WriteFirst is Write for an ID for which this node has no register.
func (b *Book) WriteFirst(tx commit.Tx, l *Lookup, value []byte, detail Detail, expires int64) error {
	if l.key == "" {
		l.key = l.ID.Key(b.node.ID).Encode()
	}
	return b.regs.Put(tx, l.key, crdt.Register{Value: value, Meta: detail.Encode(), ExpiresAt: expires}, register.Fresh)
}

// Parse is ParseKey for an encoded key.
func Parse(key string) (id ID, node crdt.NodeID, ok bool) {
	k, err := crdt.ParseRegisterKey(key)
	if err != nil {
		return ID{}, 0, false
	}
	return ParseKey(k)
}
