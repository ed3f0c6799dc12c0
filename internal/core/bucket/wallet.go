package bucket

import (
	"cmp"
	"slices"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/ratelimit"
)

// A wallet is a monthly allowance that pays before a prepaid balance. If a call chose the first limit
// with room, it would choose by its reservation: twenty calls that each reserve $0.96 and cost $0.03
// would pay with credit while most of an allowance of $5 is left.
//
// So no call chooses. The invariant is that each change books the same amount in the balance and in
// one allowance sum. The balance then gets back what the allowances have paid:
//
//	paid(period) = 0, and then for each sum of the period, by ascending amount: min(amount, paid + spent)
//	credit       = starting credit + top-ups + paid(all periods) − all spending
//	room         = what paid(running period) can still gain under the present amount
//	left         = room + max(credit, 0)
//
// Suppose that a customer with an allowance of $5 spends $7, and then moves to a plan with $20. The
// month has one sum with the amount 5, which has paid $5. The credit has paid $2, and the room is $15.
//
// The key of a sum names the balance, the period and the amount, so earlier terms need no record, and
// no node ever collects a sum. Debt does not lower the room, or one overrun would shrink every later
// month. The next top-up repays it.

// wallet has the allowance sums of one balance, so that a call reads only those that have changed. It
// lives as long as the cell of the balance, and shares its shard.
type wallet struct {
	prefix     string          // of the keys of the sums
	periods    []*walletPeriod // the oldest first
	paid       int64           // by all periods, apart from the changes of stale sums
	stale      []*allowanceSum
	isResident bool // it is in shard.wallets, and so hears of all changes
}

type walletPeriod struct {
	start int64           // as in the keys of its sums
	sums  []*allowanceSum // by ascending amount
}

type allowanceSum struct {
	wallet        *wallet
	period        *walletPeriod
	name          []byte // of its cell
	amount, spent int64
	isStale       bool
}

// findPeriod returns where a period is, or belongs. Nearly all calls are about the latest one.
func (w *wallet) findPeriod(start int64) (at int, found bool) {
	at = len(w.periods)
	for at > 0 && w.periods[at-1].start >= start {
		at--
	}
	return at, at < len(w.periods) && w.periods[at].start == start
}

func (w *wallet) sumsOf(start int64) []*allowanceSum {
	if at, found := w.findPeriod(start); found {
		return w.periods[at].sums
	}
	return nil
}

// paidBy continues the calculation of paid(period) with some of its sums.
func paidBy(sums []*allowanceSum, paid int64) int64 {
	for _, s := range sums {
		paid = min(s.amount, paid+min(s.spent, s.amount))
	}
	return paid
}

// room returns what an allowance of some amount can still pay in a period.
func (w *wallet) room(start, amount int64) int64 {
	sums := w.sumsOf(start)
	larger, _ := slices.BinarySearchFunc(sums, amount, compareAmount)
	return paidBy(sums[larger:], amount) - paidBy(sums, 0)
}

func compareAmount(s *allowanceSum, amount int64) int { return cmp.Compare(s.amount, amount) }

// sumKey is the parsed key of an allowance sum.
type sumKey struct {
	key, prefix   string // prefix is as in wallet
	start, amount int64
}

func parseSumKey(key string) (s sumKey, isSum bool) {
	if !crdt.MayBeAllowance(key) {
		return s, false
	}
	k, err := crdt.ParseBucketKey(key)
	namePrefix, amount, hasAmount := ratelimit.ParseAllowanceSumName(k.Limit.Name)
	if err != nil || !k.Limit.IsAllowance() || !hasAmount {
		return s, false
	}
	return sumKey{key, key[:strings.LastIndex(key, k.Limit.Name)+len(namePrefix)], k.Limit.Start, amount}, true
}

// sumOf returns a sum, and adds it if it is new. It keeps no part of the key.
func (w *wallet) sumOf(k sumKey) *allowanceSum {
	at, found := w.findPeriod(k.start)
	if !found {
		w.periods = slices.Insert(w.periods, at, &walletPeriod{start: k.start})
	}
	p := w.periods[at]
	at, _ = slices.BinarySearchFunc(p.sums, k.amount, compareAmount)
	if at == len(p.sums) || string(p.sums[at].name[1:]) != k.key {
		name := appendCellKey(nil, crdt.KindBucket, k.key)
		p.sums = slices.Insert(p.sums, at, &allowanceSum{wallet: w, period: p, name: name, amount: k.amount})
	}
	return p.sums[at]
}

// markStale has the next walletOf read the sum again.
func (s *allowanceSum) markStale() {
	if !s.isStale {
		s.isStale = true
		s.wallet.stale = append(s.wallet.stale, s)
	}
}

// noteAllowanceLocked tells the wallet that one of its sums is about to change, if c is such a sum.
func (t *Table) noteAllowanceLocked(sh *shard, c *cell) {
	if s := c.extra().allowanceSum; s != nil && s.wallet.isResident {
		s.markStale()
		return
	}
	k, isSum := parseSumKey(c.borrowKey())
	if !isSum {
		return
	}
	t.node.Store.NoteAllowances()
	if w := sh.wallets[k.prefix]; w != nil {
		s := w.sumOf(k)
		s.markStale()
		c.needExtra().allowanceSum = s
	}
}

// walletOf returns the present wallet of the cell of a balance, which need not be in memory.
func (ed *editor) walletOf(sh *shard, c *cell, now crdt.Instant) (*wallet, error) {
	if c.extra().wallet == nil {
		if err := ed.loadWallet(sh, c); err != nil {
			return nil, err
		}
	}
	w := c.extra().wallet
	before := w.paid
	reader := endedSums{editor: ed, sh: sh, now: now, peeks: true}
	for _, s := range w.stale {
		spent := reader.spent(s.name)
		if reader.err != nil {
			return nil, reader.err
		}
		sums := s.period.sums
		w.paid -= paidBy(sums, 0)
		s.spent, s.isStale = spent, false
		w.paid += paidBy(sums, 0)
	}
	w.stale = w.stale[:0]
	// A customer can move on to a plan with strict credit, whose nodes divide what allowances have paid.
	if account := c.strict(); account != nil && w.paid != before {
		account.Invalidate()
	}
	return w, nil
}

// loadWallet gives a balance a wallet whose sums are all stale.
func (ed *editor) loadWallet(sh *shard, c *cell) error {
	k, err := crdt.ParseBucketKey(c.key())
	if err != nil {
		return err
	}
	k.Limit = crdt.LimitKey{Scope: k.Limit.Scope, Name: ratelimit.AllowancePrefix(k.Limit.Name)}
	prefix := k.Append([]byte{byte(crdt.KindBucket)})
	w := &wallet{prefix: string(prefix[1:])}
	keys, err := ed.cells.storedKeys(crdt.KindBucket, w.prefix)
	if err != nil {
		return err
	}
	name := c.appendKey(nil)
	_, hash := ed.cells.locate(name)
	sh.eachOf(hash, prefix, func(sum *cell) {
		if sum.active() {
			keys = append(keys, sum.key())
		}
	})
	for _, key := range keys {
		if sum, isSum := parseSumKey(key); isSum {
			w.sumOf(sum).markStale()
		}
	}
	c.needExtra().wallet = w
	if w.isResident = sh.find(hash, name) == c; w.isResident {
		if sh.wallets == nil {
			sh.wallets = make(map[string]*wallet)
		}
		sh.forgetWallet(sh.wallets[w.prefix]) // of a deleted cell with the same key
		sh.wallets[w.prefix] = w
	}
	return nil
}

// forgetWallet stops telling a wallet, which may be nil, of the changes of its sums.
func (sh *shard) forgetWallet(w *wallet) {
	if w != nil && w.isResident {
		w.isResident = false
		delete(sh.wallets, w.prefix)
	}
}

// followBalance brings the wallet of a balance's debit up to date, and sets its room. owner is what the
// keys of its buckets begin with.
func (t *Table) followBalance(d *debit, owner []byte, now crdt.Instant) error {
	w, err := t.editor.walletOf(d.sh, d.c, now)
	if allowance := d.rule.Allowance; allowance != nil && err == nil {
		sums := sumNames{t.binder.lastReset(allowance, owner)}
		d.room = w.room(sums.of(allowance.Budget.Period(now.Wall)), allowance.Size)
	}
	return err
}

// followAllowance sets the room of an allowance's debit, and completes the key of its sum. Late usage
// counts under the largest amount that its period has had, whatever the customer's plan is now.
func (t *Table) followAllowance(d *debit, key *crdt.LimitKey, hash uint64, owner []byte, now crdt.Instant) error {
	balance := d.rule.Balance
	balanceKey := policy.LimitKey(balance, "", sumNames{}.of(balance.Budget.Period(now.Wall)))
	c, err := t.cellOf(d, hash, balanceKey.Append(owner), now)
	if err != nil {
		return err
	}
	w, err := t.editor.walletOf(d.sh, c, now)
	if err != nil {
		return err
	}
	d.room = w.room(key.Start, d.rule.Size)
	if sums := w.sumsOf(key.Start); d.period.End <= now.Wall && len(sums) > 0 {
		key.Name = ratelimit.AllowanceSumName(ratelimit.AllowancePrefix(balance.Key), sums[len(sums)-1].amount)
	}
	return nil
}

// addAllowance turns the measured credit of a debit into all that a call can take of its wallet.
func (d *debit) addAllowance() {
	if allowance := d.rule.Allowance; allowance != nil {
		d.size += allowance.Size
		d.left = d.room + max(d.left, 0)
	}
}

// paidByAllowances returns what allowances have paid for a balance, as of the last walletOf.
func (c *cell) paidByAllowances() int64 {
	if w := c.extra().wallet; w != nil {
		return w.paid
	}
	return 0
}

// PaidPeriod says who has paid for the calls of one period of an allowance.
type PaidPeriod struct {
	Start                 int64 // unix ms
	ByAllowance, ByCredit int64
}

// paidPeriods lists the periods in which a balance has had calls under an allowance, the latest first.
func (c *cell) paidPeriods() (list []PaidPeriod) {
	w := c.extra().wallet
	if w == nil {
		return nil
	}
	for _, p := range slices.Backward(w.periods) {
		var spent int64
		for _, s := range p.sums {
			spent += s.spent
		}
		if paid := paidBy(p.sums, 0); spent > 0 {
			list = append(list, PaidPeriod{Start: p.start * 1000, ByAllowance: paid, ByCredit: spent - paid})
		}
	}
	return list
}

// PaidByAllowances returns what allowances have paid for a balance, whose limit no policy need have.
func (t *Table) PaidByAllowances(now crdt.Instant, balance string) (paid int64, err error) {
	sh, c, err := t.editor.lockCell(now, crdt.KindBucket, balance, lookup{})
	defer sh.mu.Unlock()
	if c == nil {
		return 0, err
	}
	_, err = t.editor.walletOf(sh, c, now)
	return c.paidByAllowances(), err
}
