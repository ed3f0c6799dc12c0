package keyvalue

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// A counter can begin with a number, which must count once however many nodes begin the counter. Each of them adds the number to its
// own row, so that nodes of all releases read the same sum, and states that in a register. When the statement of a peer replaces its
// own, a node subtracts its number again, in the same flush.

// initial is such a statement.
type initial struct {
	epoch     crdt.HLC // of the counter
	reference crdt.HLC // the version of the register that began it
	number    Decimal
}

func initialKey(tenant, key string) string {
	return crdt.RegisterKey{Space: crdt.SpaceInitial, Tenant: tenant, Name: key}.Encode()
}

func (i initial) String() string {
	return noteText(int64(i.epoch), int64(i.reference), i.number.Whole, i.number.Fraction)
}

func initialOf(reg *crdt.Register) (i initial, ok bool) {
	n, _, ok := noteNumbers(reg.Meta)
	return initial{epoch: crdt.HLC(n[0]), reference: crdt.HLC(n[1]), number: Decimal{n[2], n[3]}}, ok
}

// maxWindowStart bounds the number with which Set begins a counter, so that the sum of all nodes' numbers stays in range.
const maxWindowStart = 1 << 53

// beginsWindow reports whether Set begins a counter that the nodes share: the caller has found the key absent, and stores a number
// that expires. If it stored a value, each node would count from its own one, and all but the last would lose their counts.
func (t *Txn) beginsWindow(it *item, value []byte, expiresAt int64) (n int64, ok bool) {
	isOnlyWriter := !t.clustered || t.Decided
	if isOnlyWriter || it.found || !it.missed || expiresAt == 0 {
		return 0, false
	}
	n, ok = wholeNumber(value)
	return n, ok && -maxWindowStart < n && n < maxWindowStart
}

// beginWindow begins such a counter in the present epoch of the key.
func (t *Txn) beginWindow(it *item, n, expiresAt int64) error {
	epoch := t.nextEpoch(it)
	next := crdt.Register{Value: referenceValue(epoch), Meta: counterReference, ExpiresAt: expiresAt}
	if err := t.stamp(it, &next, epoch+1); err != nil { // epoch+1 would make it a derived reference
		return err
	}
	return t.beginAt(it, next, Decimal{Whole: n})
}

// convert makes a counter of a value that is the number n. The reference names the last change of
// the expiry that the value has, so that no node folds an earlier change into it.
func (t *Txn) convert(it *item, n Decimal) error {
	if err := t.loadExpiry(it); err != nil {
		return err
	}
	expirySet := it.reg.Version
	if it.expiry.at == it.reg.ExpiresAt {
		expirySet = max(expirySet, it.expiry.version)
	}
	return t.beginAt(it, derivedReference(it.reg.Version, it.reg.ExpiresAt, expirySet), n)
}

// formerNumber returns the value of which convert has made a reference.
func (s *Store) formerNumber(k crdt.RegisterKey, reference *crdt.Register) (n Decimal, found bool, err error) {
	if !isDerived(reference) {
		return n, false, nil
	}
	stated, _, err := s.regs.Get(initialKey(k.Tenant, k.Name))
	first, ok := initialOf(&stated)
	return first.number, ok && first.reference == reference.Version, err
}

// beginAt replaces a key by a reference to a counter that begins with n.
func (t *Txn) beginAt(it *item, reference crdt.Register, n Decimal) error {
	if it.refusal != nil {
		return it.refusal
	}
	if err := t.replace(it, reference, counterBytes(t.tenant, it.entry.Key)); err != nil {
		return err
	}
	it.beginCounter(t.Now.Wall)
	it.count(n)
	it.initial = &initial{epoch: it.epoch, reference: reference.Version, number: n}
	return nil
}

// CountOnce states that a part of what the transaction has added to a new counter is the number with which every node begins that
// counter. It counts once, however many nodes begin the counter at the same time. The call has no effect on any other key.
func (t *Txn) CountOnce(key string, number int64) error {
	it, err := t.item(key)
	if err == nil && it.begun && it.initial == nil && -maxWindowStart < number && number < maxWindowStart {
		it.initial = &initial{epoch: it.epoch, reference: it.reg.Version, number: Decimal{Whole: number}}
	}
	return err
}

// stateInitial writes the statement of this node.
func (s *Store) stateInitial(tx commit.Tx, tenant, key string, i initial) error {
	name := initialKey(tenant, key)
	seen, err := s.regs.See(name)
	if err != nil {
		return err
	}
	if other, ok := initialOf(&seen.Register); ok && other.epoch == i.epoch && seen.Writer != s.node.ID {
		// It has arrived during the transaction, and its writer may never see a later one.
		return s.add(tx, tenant, key, i.epoch, Decimal{}.minus(i.number))
	}
	return s.regs.Offer(tx, name, s.note(i.String(), s.versionAfter(tx.Now, seen.Version)), &seen)
}

// yieldInitial subtracts the number of this node when the statement of a peer about the same counter wins.
func (s *Store) yieldInitial(tx commit.Tx, name string, have, next crdt.Register, own bool) {
	s.noteDisplaced(&have, &next)
	if own || have.Writer != s.node.ID || next.Writer == s.node.ID {
		return
	}
	mine, ok := initialOf(&have)
	theirs, _ := initialOf(&next)
	k, err := crdt.ParseRegisterKey(name)
	if !ok || err != nil {
		return
	}
	if !sameCounter(mine.epoch, theirs.epoch) || s.counterSuperseded(counterKey(k.Tenant, k.Name, mine.epoch)) {
		return
	}
	live, err := s.counts(k, mine.epoch) // the statement may have outlived its counter
	s.check(err)
	if live {
		s.peers.SyncBeforePush(tx)
		s.check(s.add(tx, k.Tenant, k.Name, mine.epoch, Decimal{}.minus(mine.number)))
	}
}

// renewInitial adds the number of this node again if its reference has won, but has moved to a later epoch; see raiseEpoch.
func (s *Store) renewInitial(tx commit.Tx, k crdt.RegisterKey, reg *crdt.Register) error {
	epoch, refers := IsReference(reg)
	if !refers || reg.Meta != counterReference || isDerived(reg) {
		return nil
	}
	stated, _, err := s.regs.Get(initialKey(k.Tenant, k.Name))
	if err != nil || stated.Writer != s.node.ID {
		return err
	}
	mine, ok := initialOf(&stated)
	if !ok || mine.reference != reg.Version || mine.epoch >= epoch {
		return nil
	}
	mine.epoch = epoch
	if err := s.add(tx, k.Tenant, k.Name, epoch, mine.number); err != nil {
		return err
	}
	return s.stateInitial(tx, k.Tenant, k.Name, mine)
}
