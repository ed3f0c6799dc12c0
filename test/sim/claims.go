package sim

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	nodeclaim "github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/ratelimit"
)

// bill is a usage event or a call with an idempotency key. It must count once in the cluster, however often and wherever
// it is reported. The ledger follows its claims.
type bill struct {
	space  byte
	id     string
	claims []billClaim
}

type billClaim struct {
	node crdt.NodeID
	name crdt.RegisterKey
	key  int // of the register, in the ledger
}

// claim has the fields of a claim's register that decide a conflict.
type claim struct {
	at     crdt.HLC
	billed bool       // the node's rows contain its amounts
	rows   []claimRow // of buckets
	lines  []claimLine
	what   string // the contents of the event, or the response to the call
	digest nodeclaim.Digest
	about  string           // the event that is billed or corrected
	base   nodeclaim.Header // node and time of the claim that a correction is about
}

type claimRow struct {
	key string
	n   int64
}

// claimLine is what a claim adds to a line of the bill. The meter of its key names only the table.
type claimLine struct {
	key     crdt.UsageKey
	amounts [len(crdt.Line{})]int64
}

// singleRows returns the amounts under the keys of the rows of single quantities.
func (l claimLine) singleRows() (rows []claimRow) {
	for _, n := range l.amounts {
		l.key.Meter++
		if n != 0 {
			rows = append(rows, claimRow{l.key.Encode(), n})
		}
	}
	return rows
}

func (w *world) billOf(space byte, id string) *bill {
	i := slices.IndexFunc(w.bills, func(b *bill) bool { return b.space == space && b.id == id })
	if i < 0 {
		i = len(w.bills)
		w.bills = append(w.bills, &bill{space: space, id: id})
	}
	return w.bills[i]
}

// claimed records that a process has accepted the event or call of its claim.
func (w *world) claimed(p *process, b *bill, name crdt.RegisterKey, wait commit.Wait) {
	v := w.wrote(p, name, wait)
	if v == nil {
		return
	}
	c := v.claim(name)
	if c == nil || !c.billed {
		w.fail("X4", "%s accepts %s: expected a claim that bills it, got %+v", p.m.name, b.id, c)
		return
	}
	w.claimedBy(p, b, name)
	w.addBill(p, c, true)
}

func (w *world) claimedBy(p *process, b *bill, name crdt.RegisterKey) {
	if !slices.ContainsFunc(b.claims, func(o billClaim) bool { return o.node == p.node }) {
		b.claims = append(b.claims, billClaim{p.node, name, w.ledger.regs.key(name.Encode())})
	}
}

// addBill records the change that a bill or its reversal makes to the rows of a process.
func (w *world) addBill(p *process, c *claim, more bool) {
	sign := int64(-1)
	if more {
		sign = 1
	}
	for _, l := range c.lines {
		for i := range l.amounts {
			l.amounts[i] *= sign
		}
		w.addLine(p, l)
	}
	for _, r := range c.rows {
		w.acceptBilled(p, crdt.KindBucket, r.key, change(sign*r.n))
	}
}

// addLine expects a line in the line row of the process, unless it subtracts something. The amounts
// of a schedule are too small to fill such a row.
func (w *world) addLine(p *process, l claimLine) {
	if slices.Min(l.amounts[:]) < 0 || slices.Max(l.amounts[:]) == 0 {
		for _, r := range l.singleRows() {
			w.acceptBilled(p, crdt.KindUsage, r.key, change(r.n))
		}
		return
	}
	var line crdt.Line
	for i, n := range l.amounts {
		line[i] = uint64(n)
	}
	packed, _ := crdt.Total{}.AddToLine(line)
	l.key.Meter |= crdt.LineMeter
	l.key.Run = w.ledger.runs[p.run].origin
	w.acceptBilled(p, crdt.KindUsage, l.key.Encode(), amount{packed.Consumed, packed.Refunded})
}

func (w *world) acceptBilled(p *process, kind crdt.Kind, key string, a amount) {
	k := w.ledger.key(kind, key)
	if k < 0 {
		w.fail("X5", "%s bills under %q: expected a key for which the ledger has room", p.m.name, key)
		return
	}
	w.accept(p, k, a)
}

// billedSums has sums by the keys of buckets and of single quantities.
type billedSums map[billedKey]int64

type billedKey struct {
	kind crdt.Kind
	key  string
}

func (s billedSums) addLine(l claimLine) {
	for _, r := range l.singleRows() {
		s[billedKey{crdt.KindUsage, r.key}] += r.n
	}
}

// addClaim adds what a claim bills. c may be nil.
func (s billedSums) addClaim(c *claim) {
	if c == nil || !c.billed {
		return
	}
	for _, l := range c.lines {
		s.addLine(l)
	}
	for _, r := range c.rows {
		s[billedKey{crdt.KindBucket, r.key}] += r.n
	}
}

// addTotal adds the total of some rows with one key. A line row counts as its single quantities.
func (s billedSums) addTotal(key *ledgerKey, total amount) {
	usage, err := crdt.ParseUsageKey(key.key)
	if key.kind != crdt.KindUsage || err != nil || !crdt.IsLineMeter(usage.Meter) {
		s[billedKey{key.kind, key.key}] += total.net()
		return
	}
	usage.Meter &= crdt.MeterTables
	usage.Run = 0
	l := claimLine{key: usage}
	var packed crdt.Total
	packed.Consumed.Lo, packed.Refunded.Lo = total.consumed, total.refunded
	for i, n := range packed.Line() {
		l.amounts[i] = int64(n)
	}
	s.addLine(l)
}

// firstDifference compares the rows that only claims contribute to with the sums of those claims.
// total returns the sum of the rows with a key of the ledger.
func (w *world) firstDifference(want billedSums, total func(k int) amount) (name string, wanted, got int64, differs bool) {
	sums := make(billedSums)
	for k := range w.ledger.keys {
		if key := &w.ledger.keys[k]; w.billedOnly(key) && !w.withoutClaims(key) {
			sums.addTotal(key, total(k))
		}
	}
	for key := range want {
		if key.kind == crdt.KindUsage {
			sums[key] += 0 // A quantity may be missing from all rows.
		}
	}
	var first billedKey
	for key, n := range sums {
		if n != want[key] && (!differs || key.key < first.key) {
			first, differs = key, true
		}
	}
	if !differs {
		return "", 0, 0, false
	}
	return entryName(first.kind, first.key), want[first], sums[first], true
}

// change converts a number to consumption, or to a refund if it is negative.
func change(n int64) amount {
	if n < 0 {
		return amount{refunded: uint64(-n)}
	}
	return amount{consumed: uint64(n)}
}

// claim decodes the register of a claim. It returns nil if the call was withdrawn.
func (v *regValue) claim(name crdt.RegisterKey) *claim {
	if v.asClaim == nil && len(v.value) > 0 {
		c, ok := readClaim(name, &crdt.Register{Value: v.value, Meta: v.meta})
		if !ok {
			panic("a claim that cannot be read was stored")
		}
		v.asClaim = c
	}
	return v.asClaim
}

func readClaim(name crdt.RegisterKey, reg *crdt.Register) (*claim, bool) {
	if name.Space == crdt.SpaceCorrection {
		return readCorrection(name, reg)
	}
	id, node, ok := nodeclaim.ParseKey(name)
	if !ok {
		return nil, false
	}
	if name.Space == crdt.SpaceOnce {
		call, ok := nodeclaim.DecodeCall(node, reg)
		if !ok {
			return nil, false
		}
		c := &claim{at: call.At, billed: call.Applied, digest: call.Digest, what: string(call.Answer)}
		for _, e := range call.Effects {
			c.rows = append(c.rows, claimRow{e.Bucket, e.Tokens})
		}
		return c, true
	}
	event, ok := nodeclaim.DecodeEvent(node, reg)
	c := &claim{at: event.At, billed: event.Applied, what: usageText(&event.Event), about: aboutEvent(&event.Event, event.Price)}
	for _, row := range event.AppendRowKeys(nil, id.Tenant) {
		l := claimLine{key: row}
		for i, n := range event.Event.Quantities() {
			l.amounts[i] = int64(n)
		}
		c.lines = append(c.lines, l)
	}
	for _, e := range event.Effects {
		c.rows = append(c.rows, claimRow{e.Bucket, e.Tokens})
	}
	return c, ok
}

// followBills checks that a process has corrected its own bills after it received a change, and has changed nothing
// else.
func (w *world) followBills(p *process) {
	if len(w.bills) == 0 || !p.alive() {
		return
	}
	for _, b := range w.bills {
		i := slices.IndexFunc(b.claims, func(c billClaim) bool { return c.node == p.node })
		if i < 0 || p.regs.get(b.claims[i].key) == 0 {
			continue
		}
		reg, found, err := p.rep.Registers.Get(b.claims[i].name.Encode())
		if w.failed(p, "register", err) {
			return
		}
		if found && w.ledger.regs.find(b.claims[i].key, &reg) != p.regs.get(b.claims[i].key) {
			w.corrected(p, b, &b.claims[i], &reg)
		}
	}
}

func (w *world) corrected(p *process, b *bill, at *billClaim, reg *crdt.Register) {
	was := w.ledger.regs.value(p.regs, at.key)
	v := regValue{version: reg.Version, writer: reg.Writer, deleted: reg.Deleted, value: reg.Value, meta: reg.Meta, expires: reg.ExpiresAt}
	before, now := was.claim(at.name), v.claim(at.name)
	again := now != nil && before != nil && b.retargeted(before, now)
	if now == nil || before == nil || v.writer != p.node || !v.later(was) || now.billed == before.billed && !again || now.at != before.at || now.what != before.what || now.digest != before.digest {
		w.fail("X4", "%s writes its claim of %s again: expected it billed otherwise, and nothing else changed, got %+v over %+v", p.m.name, b.id, now, before)
		return
	}
	w.coverage.hit(covBillCorrected)
	w.logf("%s bills %s: %v", w.ledger.runs[p.run].name, b.id, now.billed)
	p.regs.learn(&w.ledger.regs, at.key, w.ledger.regs.add(at.key, v))
	if before.billed {
		w.addBill(p, before, false)
	}
	if now.billed {
		w.addBill(p, now, true)
	}
	if again {
		w.coverage.hit(covAimedAgain)
	}
	if lasts := w.winningNode(p, b, &p.regs); now.billed != (lasts == p.node) && !p.know.lossy && !w.anyFormerMember(p, b) {
		w.fail("X4", "%s bills %s: expected %v, by the claims it was told of, got %v", p.m.name, b.id, !now.billed, now.billed)
	}
}

// anyFormerMember reports whether the process knows that a former member has claimed the bill. One page may deliver the
// claims first and the end of the membership after them. The next collection then resolves the conflict.
func (w *world) anyFormerMember(p *process, b *bill) bool {
	return slices.ContainsFunc(b.claims, func(c billClaim) bool { return w.knowsFormerMember(p, c.node) })
}

// winner returns the winner among the claims that have not expired at an instant, or nil.
func (w *world) winner(p *process, b *bill, regs *regKnowledge, wall int64) *claim {
	c, _ := w.best(p, b, regs, func(v *regValue) bool { return wall < v.expires })
	return c
}

// winningNode returns the node whose claim wins among all claims.
func (w *world) winningNode(p *process, b *bill, regs *regKnowledge) crdt.NodeID {
	_, node := w.best(p, b, regs, func(*regValue) bool { return true })
	return node
}

// best returns the winning claim: the applied claim of a former member, or else the earliest claim of a current member.
func (w *world) best(p *process, b *bill, regs *regKnowledge, counts func(*regValue) bool) (best *claim, node crdt.NodeID) {
	first := 0
	for _, at := range b.claims {
		v := w.ledger.regs.value(*regs, at.key)
		if v == nil || !counts(v) {
			continue
		}
		c := v.claim(at.name)
		if c == nil {
			continue
		}
		rank := 1
		if w.knowsFormerMember(p, at.node) {
			rank = 2 - 2*b2i(c.billed)
		}
		if best == nil || rank < first || rank == first && (c.at < best.at || c.at == best.at && at.node < node) {
			best, node, first = c, at.node, rank
		}
	}
	return best, node
}

// checkOwnBills checks that the claims and rows on a disk are consistent: the node's rows contain exactly what its
// claims bill.
func (w *world) checkOwnBills(p *process, d *disk) {
	if len(w.bills) == 0 || d.know.lossy {
		return
	}
	want := make(billedSums)
	for _, b := range w.bills {
		for _, at := range b.claims {
			if v := w.ledger.regs.value(d.regs, at.key); v != nil && at.node == d.node {
				want.addClaim(v.claim(at.name))
			}
		}
	}
	ownRows := func(k int) (total amount) {
		for i, run := range w.ledger.runs {
			if at := d.know.get(i, k); at > 0 && run.node == d.node {
				total = total.plus(run.rows[k][at-1].sum)
			}
		}
		return total
	}
	if name, wanted, got, differs := w.firstDifference(want, ownRows); differs {
		w.fail("X5", "%s, its rows of %s: expected %d, which its claims bill, got %d", p.m.name, name, wanted, got)
	}
}

// billedOnly reports whether only claims contribute to a key. A reserve mark that is charged after a crash contributes
// without a claim.
func (w *world) billedOnly(k *ledgerKey) bool {
	return k.kind == crdt.KindUsage || (k.agent == keyed || k.agent == payer) && w.plan.Default.Durability != ratelimit.Reserve
}

// checkBills checks, after convergence, that each event is billed once, that the sums match the winning claims, and that
// all nodes agree.
func (w *world) checkBills() {
	if len(w.bills) == 0 || w.broken != nil || w.forgotLiveNode {
		return
	}
	for _, m := range w.members() {
		if m.disk.know.lossy {
			return
		}
	}
	best, regs := w.union()
	want := make(billedSums)
	for _, b := range w.bills {
		w.checkBilledOnce(b, regs, want)
	}
	name, wanted, got, differs := w.firstDifference(want, func(k int) amount { return w.ledger.sum(&best, k) })
	if differs && !w.lostDurable && w.broken == nil { // the claims of a lost node may have arrived without its rows
		w.fail("X5", "all is quiet; %s: expected %d, the sum of the claims that last, got %d", name, wanted, got)
	}
	w.checkCorrected(regs)
	w.checkStatements()
}

func (w *world) checkBilledOnce(b *bill, regs regKnowledge, sums billedSums) {
	var billed, stay int
	for _, at := range b.claims {
		v := w.ledger.regs.value(regs, at.key)
		if v == nil {
			continue
		}
		c := v.claim(at.name)
		sums.addClaim(c)
		switch {
		case c == nil:
			continue
		case !c.billed:
		case w.forgotten(at.node):
			stay++ // no node can reverse it
		default:
			billed++
		}
	}
	known := slices.ContainsFunc(b.claims, func(at billClaim) bool {
		v := w.ledger.regs.value(regs, at.key)
		return v != nil && len(v.value) > 0
	})
	if billed+stay == 0 && w.lostDurable && w.claimLost(b, regs) {
		return
	}
	if known && (stay > 0) == (billed > 0) || billed > 1 {
		w.fail("X4", "all is quiet; %s: expected one claim to bill it, got %d of members and %d of those that are gone", b.id, billed, stay)
	}
	if known {
		w.coverage.hit(covBilledOnce)
	}
}

// claimLost reports whether a claim was lost with all disks that had it. Only a reversed, losing claim may then remain.
func (w *world) claimLost(b *bill, regs regKnowledge) bool {
	return slices.ContainsFunc(b.claims, func(at billClaim) bool { return regs.get(at.key) < len(w.ledger.regs.values[at.key]) })
}

// forgetClaims lets the claims expire one by one. The bills must not change.
func (w *world) forgetClaims() {
	least, most := int64(0), int64(0)
	for _, b := range w.bills {
		if b.space == crdt.SpaceCorrection {
			continue // they stay
		}
		for _, at := range b.claims {
			for i := range w.ledger.regs.values[at.key] {
				until := w.ledger.regs.values[at.key][i].expires
				if least == 0 || until < least {
					least = until
				}
				most = max(most, until)
			}
		}
	}
	if least == 0 {
		return
	}
	w.now = max(w.now, least-w.machines[0].wall(0)-w.maxClockDifference())
	for range 6 {
		w.exchange()
		w.sweepAll()
		w.now += (most-least+2*w.maxClockDifference())/5 + 1000
	}
	w.exchange()
	w.sweepAll()
	w.checkEqual()
	w.coverage.hit(covClaimsForgotten)
}
