package replica

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/claim"
)

// claimBook finds and writes the claims of usage events and idempotency keys. A claim and the rows that it describes
// enter one flush, so its callers change buckets, too.
type claimBook struct {
	*registerStore
	buckets   *limiter
	members   *replication
	flushGate *sync.RWMutex

	claimNodes atomic.Pointer[[]crdt.NodeID] // the other nodes that may have claims
}

// claimsAfterLeaving is how long the claims of a node are looked up after it left: a claim decides against claims that were made
// within its life for as long as those last. A day is for clocks and late messages.
func claimsAfterLeaving(life time.Duration) time.Duration { return 2*life + 24*time.Hour }

// updateClaimants updates the list of nodes that may have claims; life is that of the longest claim. Each claim is looked up for
// all of them, so nodes that were replaced long ago must leave the list: otherwise every event costs more with each node that the
// cluster ever had. The list is replaced, never changed. Called with the merge lock held.
func (cl *claimBook) updateClaimants(now Instant, life time.Duration) {
	former, after := &cl.members.former, claimsAfterLeaving(life).Milliseconds()
	list := make([]crdt.NodeID, 0, len(cl.members.peers))
	for _, n := range sortedKeys(cl.members.peers) {
		if !former.has(n) || now.Wall < former.since(n)+after {
			list = append(list, n)
		}
	}
	if !slices.Equal(list, *cl.claimNodes.Load()) {
		cl.claimNodes.Store(&list)
	}
}

// claimsOf returns the claims of an ID that this node knows, including expired ones that are not deleted yet. none reports
// that this node has no register for the ID, not even an empty one. Called with the merge lock held.
func claimsOf[C claim.Claim](cl *claimBook, id claim.ID, decode func(crdt.NodeID, *crdt.Register) (C, bool)) (found []C, none bool, err error) {
	for _, n := range append(slices.Clip(*cl.claimNodes.Load()), cl.self) {
		reg, ok, err := cl.register(id.Key(n).Encode())
		if err != nil {
			return nil, false, err
		}
		none = !ok // in the end, that of this node
		if !ok || len(reg.Value) == 0 {
			continue
		}
		c, readable := decode(n, &reg)
		if !readable {
			cl.counters.unreadable.Add(1)
			continue
		}
		found = append(found, c)
	}
	return found, none, nil
}

// negativeLookup is the cached result "no claim exists", read before the merge lock is taken and checked again under it:
// nearly every ID is new, and the lookup has to ask the disk.
type negativeLookup struct {
	id    claim.ID
	nodes *[]crdt.NodeID // the value of claimNodes at the lookup
	keys  []string       // the registers that do not exist; first that of this node
	gen   uint64         // the flush that takes what has been staged since; 0 = there is a claim
}

// lookUpClaim looks for the claims of an ID. It reads memory first: a register that leaves memory before the disk is
// read is on the disk by then.
func (cl *claimBook) lookUpClaim(id claim.ID) negativeLookup {
	l := negativeLookup{id: id, nodes: cl.claimNodes.Load(), gen: cl.buckets.nextFlush.Load()}
	l.keys = append(make([]string, 0, 1+len(*l.nodes)), id.Key(cl.self).Encode())
	for _, n := range *l.nodes {
		l.keys = append(l.keys, id.Key(n).Encode())
	}
	if slices.ContainsFunc(l.keys, cl.mayExist) {
		l.gen = 0
	}
	return l
}

// noLookup is the lookup of a caller that holds the merge lock already. It is never valid.
func (cl *claimBook) noLookup(id claim.ID) negativeLookup {
	return negativeLookup{id: id, keys: []string{id.Key(cl.self).Encode()}}
}

func (cl *claimBook) mayExist(key string) bool {
	if cl.regs.has(key) {
		return true
	}
	stored, err := cl.store.HasRegister(key)
	return stored || err != nil
}

// valid reports whether there is still no claim: no node was added, and what was staged since the lookup is still in
// memory, where it would be found. Called with the merge lock held.
func (l *negativeLookup) valid(cl *claimBook) bool {
	if l.gen == 0 || l.nodes != cl.claimNodes.Load() {
		return false
	}
	cl.regs.mu.Lock()
	defer cl.regs.mu.Unlock()
	return cl.regs.completed < l.gen && !slices.ContainsFunc(l.keys, func(key string) bool {
		_, found := cl.regs.get(key)
		return found
	})
}

// writeClaim writes the claim of this node; detail is that of a usage event. Called with the merge lock held, which must not be
// released between this call and the change of the rows that the claim describes: so both enter the same flush.
func (cl *claimBook) writeClaim(now Instant, id claim.ID, value []byte, detail claim.Detail, expires int64) error {
	key := id.Key(cl.self).Encode()
	have, _, err := cl.register(key)
	if err != nil {
		return err
	}
	cl.stageClaim(now, key, value, detail, expires, have.Version, false)
	return nil
}

// stageClaim is writeClaim for a caller that knows the register and its version, or that there is none (fresh).
func (cl *claimBook) stageClaim(now Instant, key string, value []byte, detail claim.Detail, expires int64, have crdt.HLC, fresh bool) {
	cl.stageWrite(now, &registerWrite{key: key, own: true, changed: true, fresh: fresh, reg: crdt.Register{
		Value: value, Meta: detail.Encode(), ExpiresAt: expires,
		Version: cl.clock.NowAfter(now.Wall, have), Writer: cl.self, Origin: cl.run,
	}})
}

// claimChanged compares the claim of a peer with the own one. Called with the merge lock held.
func (r *Replica) claimChanged(now Instant, key crdt.RegisterKey, reg crdt.Register) {
	if name, charge := isCharge(key.Name); charge {
		key.Name = name
		if id, node, ok := claim.ParseKey(key); ok && node != r.self {
			r.resolveOwnCorrection(now, id)
		}
		return
	}
	id, node, ok := claim.ParseKey(key)
	if !ok || node == r.self || !reg.Visible(now.Wall) {
		return
	}
	if err := r.resolve(now, id); err != nil {
		r.store.Fail(err) // otherwise both nodes would keep their effects
	}
	if key.Space == crdt.SpaceClaim {
		r.resolveOwnCorrection(now, id)
	}
}

// resolve applies or reverses the effects of the own claim, according to whether it wins. Called with the merge lock held.
func (r *Replica) resolve(now Instant, id claim.ID) error {
	if id.Space == crdt.SpaceOnce {
		return r.resolveCall(now, id)
	}
	return r.resolveEvent(now, id)
}

// decides reports whether an expired claim of another node still counts, because the claim of this node for the same ID has
// not expired. Called with the merge lock held.
func (cl *claimBook) decides(now Instant, key string) bool {
	id, node, ok := parseClaim(key)
	if !ok || node == cl.self {
		return false
	}
	own, found, err := cl.register(id.Key(cl.self).Encode())
	return err != nil || found && own.Visible(now.Wall)
}

func isClaim(key string) bool { return claim.IsSpace(key[0]) }

// parseClaim returns the ID and the node of a claim's register.
func parseClaim(key string) (id claim.ID, node crdt.NodeID, ok bool) {
	k, err := crdt.ParseRegisterKey(key)
	if err != nil {
		return claim.ID{}, 0, false
	}
	return claim.ParseKey(k)
}
