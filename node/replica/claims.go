package replica

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/claim"
)

// billingState is what the replica keeps in memory for usage events and for calls with an idempotency key.
type billingState struct {
	claimNodes atomic.Pointer[[]crdt.NodeID]            // the other nodes that may have claims
	prices     atomic.Pointer[map[string]*tenantPrices] // by tenant

	closing atomic.Pointer[map[string]closingRecord] // by tenant

	corrections correctionState
	rerating    rerating
}

func (s *billingState) init() {
	s.claimNodes.Store(new([]crdt.NodeID))
	s.prices.Store(&map[string]*tenantPrices{})
	s.closing.Store(&map[string]closingRecord{})
}

// claimsAfterLeaving is how long the claims of a node are looked up after it left: a claim decides against claims that were made
// within its life for as long as those last. A day is for clocks and late messages.
func (r *Replica) claimsAfterLeaving() time.Duration { return 2*r.longestLife() + 24*time.Hour }

// updateClaimants updates the list of nodes that may have claims. Each claim is looked up for all of them, so nodes that were
// replaced long ago must leave the list: otherwise every event costs more with each node that the cluster ever had. The
// list is replaced, never changed. Called with the merge lock held.
func (r *Replica) updateClaimants(now Instant) {
	list, after := make([]crdt.NodeID, 0, len(r.peers)), r.claimsAfterLeaving().Milliseconds()
	for _, n := range sortedKeys(r.peers) {
		if !r.former.has(n) || now.Wall < r.former.since(n)+after {
			list = append(list, n)
		}
	}
	if !slices.Equal(list, *r.claimNodes.Load()) {
		r.claimNodes.Store(&list)
	}
}

// claimsOf returns the claims of an ID that this node knows, including expired ones that are not deleted yet. none reports
// that this node has no register for the ID, not even an empty one. Called with the merge lock held.
func claimsOf[C claim.Claim](r *Replica, id claim.ID, decode func(crdt.NodeID, *crdt.Register) (C, bool)) (found []C, none bool, err error) {
	for _, n := range append(slices.Clip(*r.claimNodes.Load()), r.self) {
		reg, ok, err := r.register(id.Key(n).Encode())
		if err != nil {
			return nil, false, err
		}
		none = !ok // in the end, that of this node
		if !ok || len(reg.Value) == 0 {
			continue
		}
		c, readable := decode(n, &reg)
		if !readable {
			r.counters.unreadable.Add(1)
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
	keys  []string       // the registers that do not exist
	gen   uint64         // the flush that takes what has been staged since; 0 = there is a claim
}

// lookUpClaims looks for claims of several IDs. It reads memory first: a register that leaves memory before the disk is
// read is on the disk by then.
func (r *Replica) lookUpClaims(ids ...claim.ID) []negativeLookup {
	nodes := r.claimNodes.Load()
	gen := r.nextFlush.Load()
	each := 1 + len(*nodes)
	keys := make([]string, 0, each*len(ids))
	for _, id := range ids {
		keys = append(keys, id.Key(r.self).Encode())
		for _, n := range *nodes {
			keys = append(keys, id.Key(n).Encode())
		}
	}
	pending := r.regs.which(keys)
	stored, err := r.store.HasRegisters(keys)
	results := make([]negativeLookup, len(ids))
	for i, id := range ids {
		from, to := i*each, (i+1)*each
		results[i] = negativeLookup{id: id, nodes: nodes, keys: keys[from:to]}
		if err == nil && !slices.Contains(pending[from:to], true) && !slices.Contains(stored[from:to], true) {
			results[i].gen = gen
		}
	}
	return results
}

// valid reports whether there is still no claim: no node was added, and what was staged since the lookup is still in
// memory, where it would be found. Called with the merge lock held.
func (l *negativeLookup) valid(r *Replica) bool {
	if l.gen == 0 || l.nodes != r.claimNodes.Load() {
		return false
	}
	r.regs.mu.Lock()
	defer r.regs.mu.Unlock()
	return r.regs.completed < l.gen && !slices.ContainsFunc(l.keys, func(key string) bool {
		_, found := r.regs.get(key)
		return found
	})
}

// writeClaim writes the claim of this node. Called with the merge lock held, which must not be released between this call
// and the change of the rows that the claim describes: so both enter the same flush.
func (r *Replica) writeClaim(now Instant, id claim.ID, value []byte, expires int64) error {
	return r.writeDetailed(now, id, value, claim.Detail{}, expires)
}

// writeDetailed is writeClaim for a claim about a usage event.
func (r *Replica) writeDetailed(now Instant, id claim.ID, value []byte, detail claim.Detail, expires int64) error {
	have, _, err := r.register(id.Key(r.self).Encode())
	if err != nil {
		return err
	}
	r.stageClaim(now, id, value, detail, expires, have.Version, false)
	return nil
}

// stageClaim is writeDetailed for a caller that knows the version of the register, or that there is none (fresh).
func (r *Replica) stageClaim(now Instant, id claim.ID, value []byte, detail claim.Detail, expires int64, have crdt.HLC, fresh bool) {
	r.stageWrite(now, &registerWrite{key: id.Key(r.self).Encode(), own: true, changed: true, fresh: fresh, reg: crdt.Register{
		Value: value, Meta: detail.Encode(), ExpiresAt: expires,
		Version: r.clock.NowAfter(now.Wall, have), Writer: r.self, Origin: r.run,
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
func (r *Replica) decides(now Instant, key string) bool {
	id, node, ok := parseClaim(key)
	if !ok || node == r.self {
		return false
	}
	own, found, err := r.register(id.Key(r.self).Encode())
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
