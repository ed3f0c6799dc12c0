package replica

import (
	"encoding/json"
	"fmt"
	"sync"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/keyvalue"
	"github.com/openclaw/clawd/node/policy"
	"github.com/openclaw/clawd/storage"
)

// registerStore has the replicated registers: all in the store, and those that wait for a flush in memory.
type registerStore struct {
	opts     *Options
	self     crdt.NodeID
	run      crdt.Origin
	store    *storage.Store
	clock    *crdt.Clock
	counters *counters
	merge    *sync.Mutex
	flushes  *flushRequests
	tenants  tenantQuotas

	regs    registers
	opened  bool // the registers on disk were read
	dropped int  // registers that were collected; guarded by the merge lock
	// changed updates what memory derives from a register.
	changed func(now Instant, key string, reg crdt.Register)
}

// Cond decides whether a write may replace the present version; found is false if there is
// none. No other write of this node comes in between. A nil Cond allows all.
type Cond func(have crdt.HLC, found bool) error

func (c Cond) check(have crdt.Register, found bool) error {
	if c == nil {
		return nil
	}
	return c(have.Version, found)
}

// Register returns the newest state of a register on this node, tombstones and expired values
// included. Tests and diagnostics use it; the value must not be changed.
func (s *registerStore) Register(key crdt.RegisterKey) (reg crdt.Register, found bool, err error) {
	return s.register(key.Encode())
}

func (s *registerStore) register(key string) (crdt.Register, bool, error) {
	s.regs.mu.Lock()
	reg, ok := s.regs.get(key)
	s.regs.mu.Unlock()
	if ok {
		return reg, true, nil
	}
	return s.store.Register(key)
}

// writer returns the node that wrote a register. Two nodes may write at the same version, so
// only version and writer together identify a write.
func (s *registerStore) writer(key crdt.RegisterKey) (crdt.NodeID, error) {
	reg, _, err := s.register(key.Encode())
	return reg.Writer, err
}

// writeRegister writes a register of this node, with a later version than the register that
// it replaces and than any that this node has seen. decide receives the present register and
// returns the new one; its error ends the call and changes nothing. The caller may answer
// once the returned generation is durable.
func (s *registerStore) writeRegister(now Instant, key crdt.RegisterKey, decide func(have crdt.Register, found bool) (crdt.Register, error)) (crdt.Register, uint64, error) {
	name := key.Encode()
	s.merge.Lock()
	defer s.merge.Unlock()
	have, found, err := s.register(name)
	if err != nil {
		return crdt.Register{}, 0, err
	}
	reg, err := decide(have, found)
	if err != nil {
		return crdt.Register{}, 0, err
	}
	reg.Version = s.clock.NowAfter(now.Wall, have.Version)
	reg.Writer, reg.Origin, reg.Gen, reg.Seq = s.self, s.run, 0, 0
	s.noteRegister(now, name, &have, &reg, true)
	s.stage(now, name, reg, true, true)
	return reg, s.flushes.generation(), nil
}

// putNamed stores a part of the cluster's configuration as JSON.
func (s *registerStore) putNamed(now Instant, key crdt.RegisterKey, page interface{ Validate() error }, cond Cond) (version crdt.HLC, created bool, wait uint64, err error) {
	if err := page.Validate(); err != nil {
		return 0, false, 0, err
	}
	if err := crdt.ValidName(key.Name); err != nil {
		return 0, false, 0, err
	}
	value, err := json.Marshal(page)
	if err != nil {
		return 0, false, 0, err
	}
	return s.putRegister(now, key, value, cond)
}

// putRegister stores a value of the cluster's configuration if cond allows it.
func (s *registerStore) putRegister(now Instant, key crdt.RegisterKey, value []byte, cond Cond) (version crdt.HLC, created bool, wait uint64, err error) {
	reg, wait, err := s.writeRegister(now, key, func(have crdt.Register, found bool) (crdt.Register, error) {
		created = !found || have.Deleted
		return crdt.Register{Value: value}, cond.check(have, !created)
	})
	return reg.Version, created, wait, err
}

// deleteRegister deletes what putRegister stored. what names it in an error.
func (s *registerStore) deleteRegister(now Instant, key crdt.RegisterKey, what string, cond Cond) (wait uint64, err error) {
	_, wait, err = s.writeRegister(now, key, func(have crdt.Register, found bool) (crdt.Register, error) {
		if !found || have.Deleted {
			return crdt.Register{}, fmt.Errorf("%s: %w", what, ErrNotFound)
		}
		return crdt.Register{Deleted: true}, cond.check(have, true)
	})
	return wait, err
}

// generation requests a flush, and returns the one that will take what was staged under the
// merge lock.
func (f *flushRequests) generation() uint64 {
	f.requestFlush()
	return f.nextFlush.Load()
}

// joinRegister joins a register from a peer. Called with the merge lock held.
func (s *registerStore) joinRegister(now Instant, key string, in crdt.Register) error {
	have, found, err := s.register(key)
	if err != nil {
		return err
	}
	if !found {
		s.noteRegister(now, key, &have, &in, false)
		s.stageWrite(now, &registerWrite{key: key, reg: in, changed: true, fresh: true})
		return nil
	}
	joined, value, index := have.Join(in)
	if expiredTooEarly(now.Wall, key, &have, &in) {
		live := &have
		if have.Deleted {
			live = &in
		}
		joined.Deleted, joined.Value, joined.Meta = false, live.Value, live.Meta
		value = have.Deleted
	}
	if value {
		s.noteRegister(now, key, &have, &joined, false)
	}
	if value || index {
		s.stage(now, key, joined, false, value)
	}
	return nil
}

// stage makes reg the newest state of a register. Called with the merge lock held, so that
// the registers of a page and its vector are in one flush.
func (s *registerStore) stage(now Instant, key string, reg crdt.Register, own, changed bool) {
	s.stageWrite(now, &registerWrite{key: key, reg: reg, own: own, changed: changed})
}

func (s *registerStore) stageWrite(now Instant, w *registerWrite) {
	s.regs.stage(w, s.run)
	s.counters.registers.Add(1)
	if w.changed {
		s.changed(now, w.key, w.reg)
	}
}

// registerChanged updates what memory derives from a register.
func (r *Replica) registerChanged(now Instant, key string, reg crdt.Register) {
	k, err := crdt.ParseRegisterKey(key)
	if err != nil {
		return
	}
	r.walks.of(key).owed++
	switch k.Space {
	case crdt.SpacePolicy:
		r.changePolicies(now, policy.Change{Key: k, Register: reg})
	case crdt.SpaceAgent, crdt.SpaceReset:
		r.agentChanged(now, k, reg)
	case crdt.SpaceMember:
		r.memberChanged(now, k, reg)
	case crdt.SpacePool:
		r.poolChanged(now, k, reg)
	case crdt.SpaceShare, crdt.SpaceLedger, crdt.SpaceRates:
		r.refillChanged(now, k, reg)
	case crdt.SpaceKV:
		r.kvChanged(k, reg)
	case crdt.SpaceAPIKey, crdt.SpaceTenant:
		r.settingChanged(k, reg)
	case crdt.SpacePrice:
		r.priceChanged(now, k, reg)
	case crdt.SpaceClaim, crdt.SpaceOnce:
		r.claimChanged(now, k, reg)
	case crdt.SpaceHold:
		r.segmentChanged(now, k, reg)
	case crdt.SpaceCorrection:
		r.correctionChanged(now, k, reg)
	case crdt.SpaceClosing:
		r.closingChanged(k, reg)
	case crdt.SpaceStop:
		r.stopChanged(k, reg)
	case crdt.SpaceRights:
		r.rosterChanged(now, k, reg)
	}
}

// captureRegisters writes the registers of a flush and moves their index entries.
func (s *registerStore) captureRegisters(f *Flush, now Instant) {
	for _, w := range f.regs {
		stays := !w.fresh && s.leaveIndex(f, w)
		if w.drop {
			f.Batch.DeleteRegister(w.key)
			f.Batch.DeleteIndex(w.reg.Origin, w.reg.Seq)
			continue
		}
		f.Batch.PutRegister(w.key, w.reg)
		if !stays {
			f.Batch.PutIndex(w.reg.Origin, w.reg.Seq, crdt.KindRegister, w.key)
		}
		if w.changed {
			f.changes = keyvalue.AppendWatched(f.changes, keyvalue.RegisterChange(now.Wall, w.key, w.reg))
		}
	}
}

// leaveIndex deletes the entry that a register has in the index on disk, unless it stays the
// same.
func (s *registerStore) leaveIndex(f *Flush, w *registerWrite) (stays bool) {
	old, found, err := s.store.Register(w.key)
	if err != nil {
		s.store.Fail(err) // the old entry would stay for ever
	}
	if !found {
		return false
	}
	if old.Origin == w.reg.Origin && old.Seq == w.reg.Seq {
		return true
	}
	f.Batch.DeleteIndex(old.Origin, old.Seq)
	return false
}
