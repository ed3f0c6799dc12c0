package sim

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
)

// amount is consumption and refunds, in the unit of the counter.
type amount struct{ consumed, refunded uint64 }

func (a amount) plus(b amount) amount {
	return amount{a.consumed + b.consumed, a.refunded + b.refunded}
}

// within reports whether no component of a exceeds that of b.
func (a amount) within(b amount) bool { return a.consumed <= b.consumed && a.refunded <= b.refunded }

// net is consumption minus refunds.
func (a amount) net() int64 { return int64(a.consumed - a.refunded) }

func (a amount) zero() bool { return a == amount{} }

const (
	// maxKeys bounds the counter keys of one schedule.
	maxKeys = 80
	// maxClientKeys bounds the keys that the operations of clients add. The rest is for the usage rows
	// of corrections and reversals, which a node writes by itself.
	maxClientKeys = 48
)

// ledger is the independent record against which the replicas are checked.
type ledger struct {
	keys  []ledgerKey
	keyOf map[string]int
	runs  []*ledgerRun
	runOf map[crdt.Origin]int
	regs  registerLedger
}

// ledgerKey is one counter key: a bucket or a counter of the store.
type ledgerKey struct {
	kind  crdt.Kind
	key   string
	agent string // or the name of the counter; empty for a usage row
	epoch crdt.HLC
	ideal ideal
	stale bool // see noteStale
}

// ledgerRun has the rows of one run.
type ledgerRun struct {
	origin  crdt.Origin
	node    crdt.NodeID
	name    string // machine and start
	lastSeq uint64
	// disowned: the node was forgotten while the run was live, or ran twice. The rows may count on some nodes only,
	// because an operator has declared the node lost, or because all nodes consider the run sealed.
	disowned bool
	rows     [maxKeys][]version
}

// version is one row as it was written: the total of its run and key up to seq, over all births.
type version struct {
	row  crdt.Row
	sum  amount
	held bool // never sent: the next version has the same total under a later sequence number
}

func newLedger() *ledger {
	return &ledger{keyOf: make(map[string]int), runOf: make(map[crdt.Origin]int), regs: newRegisterLedger()}
}

// key returns the index of a counter key, or -1 if there are too many.
func (l *ledger) key(kind crdt.Kind, key string) int {
	name := string(kind) + key
	if i, ok := l.keyOf[name]; ok {
		return i
	}
	if len(l.keys) == maxKeys || kind != crdt.KindUsage && len(l.keys) >= maxClientKeys {
		return -1
	}
	l.keyOf[name] = len(l.keys)
	l.keys = append(l.keys, ledgerKey{kind: kind, key: key})
	k := &l.keys[len(l.keys)-1]
	switch kind {
	case crdt.KindBucket:
		b, _ := crdt.ParseBucketKey(key)
		k.agent, k.epoch = b.Agent, b.Epoch
	case crdt.KindCounter:
		c, _ := crdt.ParseCounterKey(key)
		k.agent, k.epoch = c.Name, c.Epoch
	}
	return len(l.keys) - 1
}

func (l *ledger) addRun(o crdt.Origin, n crdt.NodeID, name string) int {
	l.runOf[o] = len(l.runs)
	l.runs = append(l.runs, &ledgerRun{origin: o, node: n, name: name})
	return len(l.runs) - 1
}

// find returns the position of the version with this sequence number, from 1; 0 = no such row was written.
func (r *ledgerRun) find(key int, row crdt.Row) int {
	list := r.rows[key]
	for i := len(list) - 1; i >= 0; i-- {
		if list[i].row.Seq == row.Seq {
			if list[i].row != row {
				return 0
			}
			return i + 1
		}
	}
	return 0
}

// upTo returns the position of the last version up to this sequence number that may have been sent.
func (r *ledgerRun) upTo(key int, seq uint64) int {
	list := r.rows[key]
	at := len(list)
	for at > 0 && (list[at-1].row.Seq > seq || list[at-1].held) {
		at--
	}
	return at
}

// knowledge has, for each run and key, the position of the version that a node has received; 0 = none.
type knowledge struct {
	at []uint16
	// For each run, the sequence number up to which complete sessions have arrived. The node ignores later copies of
	// rows up to there, even if the sender omitted them because of a deletion that this node lacks.
	upto []uint64
	// The known state of each part of a hold, by its number.
	parts []uint16
	// A node that was restored from an old backup is lossy: it may never receive rows that were collected since, because
	// it had acknowledged them.
	lossy bool
}

func (k *knowledge) get(run, key int) int {
	i := run*maxKeys + key
	if i >= len(k.at) {
		return 0
	}
	return int(k.at[i])
}

// learn raises the knowledge, which never decreases during a run.
func (k *knowledge) learn(run, key, place int) (news bool) {
	i := run*maxKeys + key
	for i >= len(k.at) {
		k.at = append(k.at, make([]uint16, maxKeys)...)
	}
	if place <= int(k.at[i]) {
		return false
	}
	k.at[i] = uint16(place)
	return true
}

// covers returns the sequence number of a run up to which complete sessions have arrived.
func (k *knowledge) covers(run int) uint64 {
	if run >= len(k.upto) {
		return 0
	}
	return k.upto[run]
}

func (k *knowledge) cover(run int, upto uint64) {
	for run >= len(k.upto) {
		k.upto = append(k.upto, 0)
	}
	k.upto[run] = max(k.upto[run], upto)
}

func (k *knowledge) clone() knowledge {
	return knowledge{at: slices.Clone(k.at), upto: slices.Clone(k.upto), parts: slices.Clone(k.parts), lossy: k.lossy}
}

// disown marks the runs of a node that an operator forgot by mistake.
func (l *ledger) disown(n crdt.NodeID) {
	for _, r := range l.runs {
		r.disowned = r.disowned || r.node == n
	}
}

// disownUnknown marks the runs of which a process's disk lacks rows. The node runs twice, so once the peers have
// collected such a run, they treat the missing rows as never written.
func (l *ledger) disownUnknown(p *process) {
	for i, r := range l.runs {
		for k := range r.rows {
			r.disowned = r.disowned || r.node == p.node && len(r.rows[k]) > p.know.get(i, k)
		}
	}
}

// sure is sum without the disowned runs.
func (l *ledger) sure(k *knowledge, key int) (a amount) {
	for i := range len(k.at) / maxKeys {
		if at := k.at[i*maxKeys+key]; at > 0 && !l.runs[i].disowned {
			a = a.plus(l.runs[i].rows[key][at-1].sum)
		}
	}
	return a
}

// doubtful reports whether a node's total of a key may differ from the rows that it has received, because some are
// disowned or stale.
func (l *ledger) doubtful(k *knowledge, key int) bool {
	return l.keys[key].stale || l.sum(k, key) != l.sure(k, key)
}

// sum returns the total of a key that a node with this knowledge must have.
func (l *ledger) sum(k *knowledge, key int) (a amount) {
	for i := range len(k.at) / maxKeys {
		if at := k.at[i*maxKeys+key]; at > 0 {
			a = a.plus(l.runs[i].rows[key][at-1].sum)
		}
	}
	return a
}
