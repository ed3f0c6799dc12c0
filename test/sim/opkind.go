package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// OpKind is the type of an operation.
type OpKind uint8

// The operations.
const (
	OpConsume OpKind = iota
	OpInline
	OpBatch
	OpBurst
	OpRefund
	OpReset
	OpDelete
	OpPolicyPut
	OpPolicyDelete
	OpKVPut
	OpKVDelete
	OpKVIncrement
	OpKVGet
	OpUsage
	OpPrice
	OpCorrect
	OpReprice
	OpKeyed
	OpHold
	OpSettle
	OpCancelHold
	OpLimited
	OpLimitedHold
	OpFlush
	OpIdle
	OpPull
	OpAudit
	OpCollect
	OpGossip
	OpTick
	OpLook
	OpCrash
	OpStop
	OpBackup
	OpRestore
	OpLoseDisk
	OpClone
	OpJoin
	OpLeave
	OpReturn
	OpForget
	OpSplit
	OpCut
	OpCutLink
	OpHeal
	OpPause
	OpClockJump
	OpDiskFull
	OpDiskFail
	OpDiskRefuse
	OpDiskStall
	OpCorrupt
	opKinds
)

// opSpec has the name of an operation and its approximate frequency.
type opSpec struct {
	name   string
	weight int
	run    func(w *world, m *machine, op *Op, c *chance)
	down   bool // also while the machine is down
}

var opSpecs [opKinds]opSpec

func init() { // not a composite literal: the functions refer to it
	opSpecs = [opKinds]opSpec{
		OpConsume:      {"consume", 300, (*world).opConsume, false},
		OpInline:       {"inline", 10, (*world).opInline, false},
		OpBatch:        {"batch", 10, (*world).opBatch, false},
		OpBurst:        {"burst", 8, (*world).opBurst, false},
		OpRefund:       {"refund", 20, (*world).opRefund, false},
		OpReset:        {"reset", 4, (*world).opReset, false},
		OpDelete:       {"delete", 4, (*world).opDelete, false},
		OpPolicyPut:    {"policy-put", 8, (*world).opPolicyPut, false},
		OpPolicyDelete: {"policy-delete", 3, (*world).opPolicyDelete, false},
		OpKVPut:        {"kv-put", 15, (*world).opKVPut, false},
		OpKVDelete:     {"kv-delete", 8, (*world).opKVDelete, false},
		OpKVIncrement:  {"kv-increment", 20, (*world).opKVIncrement, false},
		OpKVGet:        {"kv-get", 10, (*world).opKVGet, false},
		OpUsage:        {"usage", 80, (*world).opUsage, false},
		OpPrice:        {"price", 4, (*world).opPrice, false},
		OpCorrect:      {"correct", 30, (*world).opCorrect, false},
		OpReprice:      {"reprice", 4, (*world).opReprice, false},
		OpKeyed:        {"keyed", 80, (*world).opKeyed, false},
		OpHold:         {"hold", 60, (*world).opHold, false},
		OpSettle:       {"settle", 60, (*world).opSettle, false},
		OpCancelHold:   {"cancel-hold", 15, (*world).opCancelHold, false},
		OpLimited:      {"limited", 0, (*world).opLimited, false},
		OpLimitedHold:  {"limited-hold", 0, (*world).opLimitedHold, false},
		OpFlush:        {"flush", 200, (*world).opFlush, false},
		OpIdle:         {"idle", 30, (*world).opIdle, false},
		OpPull:         {"pull", 100, (*world).opPull, false},
		OpAudit:        {"audit", 3, (*world).opConsistencyCheck, false},
		OpCollect:      {"collect", 40, (*world).opCollect, false},
		OpGossip:       {"gossip", 20, (*world).opGossip, false},
		OpTick:         {"tick", 20, (*world).opTick, false},
		OpLook:         {"look", 15, (*world).opExplain, false},
		OpCrash:        {"crash", 20, (*world).opCrash, false},
		OpStop:         {"stop", 8, (*world).opStop, false},
		OpBackup:       {"backup", 4, (*world).opBackup, false},
		OpRestore:      {"restore", 2, (*world).opRestore, true},
		OpLoseDisk:     {"lose-disk", 3, (*world).opLoseDisk, true},
		OpClone:        {"clone", 3, (*world).opClone, false},
		OpJoin:         {"join", 3, (*world).opJoin, true},
		OpLeave:        {"leave", 2, (*world).opLeave, false},
		OpReturn:       {"return", 8, (*world).opReturn, true},
		OpForget:       {"forget", 10, (*world).opForget, false},
		OpSplit:        {"split", 6, (*world).opSplit, true},
		OpCut:          {"cut", 6, (*world).opCut, true},
		OpCutLink:      {"cut-link", 6, (*world).opCutLink, true},
		OpHeal:         {"heal", 12, (*world).opHeal, true},
		OpPause:        {"pause", 5, (*world).opPause, false},
		OpClockJump:    {"clock-jump", 2, (*world).opClockJump, true},
		OpDiskFull:     {"disk-full", 5, (*world).opDiskFull, false},
		OpDiskFail:     {"disk-fail", 4, (*world).opDiskFail, true},
		OpDiskRefuse:   {"disk-refuse", 0, (*world).opDiskRefuse, false},
		OpDiskStall:    {"disk-stall", 0, (*world).opDiskStall, false},
		OpCorrupt:      {"corrupt", 2, (*world).opCorrupt, true},
	}
}

func (k OpKind) String() string { return opSpecs[k].name }

// MarshalText writes the name of the kind, because numbers in stored plans would change their meaning when a kind is
// added.
func (k OpKind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText is the reverse of MarshalText.
func (k *OpKind) UnmarshalText(b []byte) error {
	i := slices.IndexFunc(opSpecs[:], func(s opSpec) bool { return s.name == string(b) })
	if i < 0 {
		return fmt.Errorf("there is no operation %q", b)
	}
	*k = OpKind(i)
	return nil
}

// weights returns the frequency of each kind of operation. A seed omits some kinds and makes others frequent, because
// extreme mixes find more bugs.
type weights struct {
	of    [opKinds]int
	total int
}

func newWeights(r *rand.Rand, c *Config) *weights {
	w := new(weights)
	for k := range opKinds {
		w.of[k] = opSpecs[k].weight
		if k != OpConsume && k != OpFlush && k != OpPull && w.of[k] > 0 {
			w.of[k] *= pick(r, 0, 0, 1, 1, 4)
		}
	}
	if len(c.Policies) == 0 {
		w.of[OpPolicyPut], w.of[OpPolicyDelete] = 0, 0
	}
	if c.Keys == 0 {
		w.of[OpKVPut], w.of[OpKVDelete], w.of[OpKVIncrement], w.of[OpKVGet] = 0, 0, 0, 0
	}
	if c.Events == 0 {
		w.of[OpUsage], w.of[OpPrice], w.of[OpCorrect], w.of[OpReprice] = 0, 0, 0, 0
	}
	if c.Calls == 0 {
		w.of[OpKeyed] = 0
	}
	if !c.Holds {
		w.of[OpHold], w.of[OpSettle], w.of[OpCancelHold] = 0, 0, 0
	}
	if c.Several {
		w.of[OpLimited] = 150
		if c.Holds {
			w.of[OpLimitedHold] = 40
		}
	}
	if c.Metered {
		w.meter()
	}
	for _, n := range w.of {
		w.total += n
	}
	return w
}

func (w *weights) draw(r *rand.Rand) OpKind {
	n := r.IntN(w.total)
	for k, weight := range w.of {
		if n -= weight; n < 0 {
			return OpKind(k)
		}
	}
	return OpConsume
}

// do executes an operation, unless the machine cannot.
func (w *world) do(op *Op) {
	if op.M >= len(w.machines) || op.P >= len(w.machines) {
		return
	}
	m, spec := w.machines[op.M], &opSpecs[op.Kind]
	if m.gone || m.paused(w.now) || m.proc == nil && !spec.down {
		return
	}
	if m.faulty && (op.Kind == OpLook || op.Kind == OpKVGet || op.Kind == OpRefund) {
		return // after a failed read, memory may differ from what was received
	}
	w.tally.Operations++
	if op.Kind >= OpCrash && op.Kind != OpStop && op.Kind != OpBackup && op.Kind != OpHeal && op.Kind != OpJoin {
		w.tally.Faults++
	}
	c := chance(op.R)
	spec.run(w, m, op, &c)
	if m.proc != nil {
		w.pushUrgent(m.proc, &c)
		w.flushIfWanted(m.proc, &c)
	}
	if m.proc != nil && m.proc.rep.Peers.Replaced() {
		w.replaced(m, &c)
	}
}
