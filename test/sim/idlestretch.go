package sim

import "math/rand/v2"

// lullEvery is which part of the plans has a idleStretch.
const lullEvery = 5

// background is what goes on when no client asks for anything, and how often.
var background = []struct {
	kind   OpKind
	weight int
}{
	{OpFlush, 8}, {OpIdle, 6}, {OpPull, 6}, {OpCollect, 8}, {OpTick, 2}, {OpGossip, 2}, {OpAudit, 1}, {OpCrash, 1},
}

// trouble is what may strike a machine just before a idleStretch, while it flushes.
var trouble = []OpKind{OpDiskFull, OpDiskFull, OpDiskFull, OpCrash, OpPause, OpDiskFail, OpKVDelete, OpDelete}

// idleStretch puts a long silence into a plan, in which rows and tombstones become old and
// are collected while somebody is cut off, or was refused by its disk just before:
// what is dropped too early is dropped then. In an ordinary plan clients seldom
// leave anything alone for so long.
func (p *Plan) idleStretch(r *rand.Rand) {
	all := p.Machines + p.Spares
	at := len(p.Ops)/3 + r.IntN(len(p.Ops)/3)
	now := p.Ops[at-1].At
	quiet := p.last(r, now)
	now = quiet[len(quiet)-1].At
	steps := 6*all + r.IntN(10*all)
	pace := p.Idle.Milliseconds() * int64(2+r.IntN(4)) / int64(steps) // two to five times what a row is kept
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

// last is what happens at one machine right before a idleStretch: when all that it had is
// known and acknowledged, it is cut off, from one other or from some, and in trouble
// when it flushes what it was last asked for.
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
