package sim

import "math/rand/v2"

// One of idleStretchEvery plans has an idle stretch.
const idleStretchEvery = 5

// background lists the operations that run without clients, with their frequencies.
var background = []struct {
	kind   OpKind
	weight int
}{
	{OpFlush, 8}, {OpIdle, 6}, {OpPull, 6}, {OpCollect, 8}, {OpTick, 2}, {OpGossip, 2}, {OpAudit, 1}, {OpCrash, 1},
}

// trouble lists the faults that may hit a flushing machine just before an idle stretch.
var trouble = []OpKind{OpDiskFull, OpDiskFull, OpDiskFull, OpCrash, OpPause, OpDiskFail, OpKVDelete, OpDelete}

// idleStretch adds a long period without clients to a plan. Rows and tombstones are then collected while a node is
// partitioned, or after its disk has rejected a flush, which exposes premature collection. Random plans rarely leave a
// key idle for so long.
func (p *Plan) idleStretch(r *rand.Rand) {
	all := p.Machines + p.Spares
	at := len(p.Ops)/3 + r.IntN(len(p.Ops)/3)
	now := p.Ops[at-1].At
	quiet := p.last(r, now)
	now = quiet[len(quiet)-1].At
	steps := 6*all + r.IntN(10*all)
	pace := p.Idle.Milliseconds() * int64(2+r.IntN(4)) / int64(steps) // two to five times the retention of a row
	for range steps {
		now += 1 + r.Int64N(2*pace)
		quiet = append(quiet, Op{At: now, Kind: drawBackground(r), M: r.IntN(all), P: r.IntN(all), R: r.Uint64()})
	}
	later := now - p.Ops[at-1].At
	rest := p.Ops[at:]
	for i := range rest {
		rest[i].At += later
	}
	p.Ops = append(append(p.Ops[:at:at], quiet...), rest...)
}

// last adds the events of one machine just before an idle stretch: all its rows are acknowledged, then it is partitioned
// from one or more peers, and a fault hits the flush of its last requests.
func (p *Plan) last(r *rand.Rand, now int64) (ops []Op) {
	victim, other := r.IntN(p.Machines), r.IntN(p.Machines+p.Spares)
	do := func(after int64, kind OpKind, m, p int) {
		now += after
		ops = append(ops, Op{At: now, Kind: kind, M: m, P: p, R: r.Uint64()})
	}
	do(0, OpFlush, victim, other)
	do(2_000, OpPull, other, victim)
	do(0, OpFlush, other, victim)
	do(2_000, OpPull, victim, other)
	do(2_000, pick(r, OpSplit, OpCutLink, OpCutLink, OpCut), victim, other)
	do(0, pick(r, OpConsume, OpKVPut, OpKVIncrement), victim, other)
	do(0, trouble[r.IntN(len(trouble))], victim, other)
	do(0, OpConsume, victim, other)
	do(0, OpFlush, victim, other)
	return ops
}

func drawBackground(r *rand.Rand) OpKind {
	total := 0
	for _, b := range background {
		total += b.weight
	}
	n := r.IntN(total)
	for _, b := range background {
		if n -= b.weight; n < 0 {
			return b.kind
		}
	}
	return OpFlush
}
