package crdt

import (
	"testing"

	"pgregory.net/rapid"
)

// The laws do not see a counter that loses increments, so here a cluster of
// replicas runs against the plain sum of everything that was accepted. Rows are
// delivered late, never, twice, out of order and over relays; generations roll
// as in production. At the end all replicas have each origin's last row, and the
// deltas that each one saw sum to the truth.

type oracleOrigin struct {
	id   Origin
	seq  uint64
	own  Row   // what has been accepted, flushed or not
	sent []Row // every flush so far
}

func (o *oracleOrigin) flush() {
	o.seq++
	o.own.Seq = o.seq
	o.own.TS += 100
	if o.own.Birth == 0 {
		o.own.Birth = o.seq
	}
	o.sent = append(o.sent, o.own)
}

func (o *oracleOrigin) flushed() bool {
	return len(o.sent) > 0 && o.sent[len(o.sent)-1] == o.own
}

type oracleReplica struct {
	rows  PN
	total Total
}

func (r *oracleReplica) receive(o Origin, row Row) {
	r.total = r.total.Add(r.rows.JoinRow(o, row))
}

type oracleCluster struct {
	origins  []*oracleOrigin
	replicas []*oracleReplica
	consumed GCounter
	refunded GCounter
	rolls    int
}

func newOracleCluster(t *rapid.T) *oracleCluster {
	c := &oracleCluster{consumed: GCounter{}, refunded: GCounter{}}
	for i := range rapid.IntRange(1, 3).Draw(t, "origins") {
		c.origins = append(c.origins, &oracleOrigin{id: Origin(i + 1)})
	}
	for range rapid.IntRange(1, 4).Draw(t, "replicas") {
		c.replicas = append(c.replicas, &oracleReplica{rows: PN{}})
	}
	return c
}

func (c *oracleCluster) origin(t *rapid.T) *oracleOrigin {
	return rapid.SampledFrom(c.origins).Draw(t, "origin")
}

func (c *oracleCluster) replica(t *rapid.T, label string) *oracleReplica {
	return rapid.SampledFrom(c.replicas).Draw(t, label)
}

func (c *oracleCluster) Consume(t *rapid.T) {
	o, n := c.origin(t), rapid.Uint64Range(1, 1000).Draw(t, "n")
	if rapid.IntRange(0, 9).Draw(t, "huge") == 0 && c.consumed[o.id] < MaxCounter {
		n = MaxCounter // once in a while, the counter stands at the end of its generation
	}
	o.own.Consumed += n
	c.consumed.Add(o.id, n)
}

func (c *oracleCluster) Refund(t *rapid.T) {
	o := c.origin(t)
	n := min(rapid.Uint64Range(0, 1000).Draw(t, "n"), o.own.Consumed-min(o.own.Consumed, o.own.Refunded))
	o.own.Refunded += n
	c.refunded.Add(o.id, n)
}

func (c *oracleCluster) Flush(t *rapid.T) { c.origin(t).flush() }

// Deliver hands any flush, however old, to any replica.
func (c *oracleCluster) Deliver(t *rapid.T) {
	o, to := c.origin(t), c.replica(t, "to")
	if len(o.sent) > 0 {
		to.receive(o.id, rapid.SampledFrom(o.sent).Draw(t, "row"))
	}
}

// Relay hands on what one replica has joined so far.
func (c *oracleCluster) Relay(t *rapid.T) {
	from, to := c.replica(t, "from"), c.replica(t, "to")
	for o, row := range from.rows {
		to.receive(o, row)
	}
}

// Roll opens a new generation, if all replicas have the whole of the old one.
func (c *oracleCluster) Roll(t *rapid.T) {
	o := c.origin(t)
	if !o.flushed() {
		return
	}
	for _, r := range c.replicas {
		if r.rows[o.id] != o.own {
			return
		}
	}
	o.own = Row{TS: o.own.TS, Birth: o.seq + 1}
	c.rolls++
}

// SettleAndRoll is Roll after all flushes have arrived, which single deliveries rarely achieve.
func (c *oracleCluster) SettleAndRoll(t *rapid.T) {
	c.settle()
	c.Roll(t)
}

func (c *oracleCluster) truth() Total {
	return Total{Consumed: c.consumed.Value(), Refunded: c.refunded.Value()}
}

// Check holds after every step: no replica counts more than was accepted.
func (c *oracleCluster) Check(t *rapid.T) {
	truth := c.truth()
	for i, r := range c.replicas {
		if r.total.Consumed.Cmp(truth.Consumed) > 0 || r.total.Refunded.Cmp(truth.Refunded) > 0 {
			t.Fatalf("replica %d counted %+v of %+v", i, r.total, truth)
		}
	}
}

func (c *oracleCluster) settle() {
	for _, o := range c.origins {
		o.flush()
		for _, r := range c.replicas {
			r.receive(o.id, o.own)
		}
	}
}

func TestJoinedValueIsTheSumOfAllIncrements(t *testing.T) {
	rolls := 0
	rapid.Check(t, func(t *rapid.T) {
		c := newOracleCluster(t)
		t.Repeat(rapid.StateMachineActions(c))
		c.settle()
		rolls += c.rolls
		for i, r := range c.replicas {
			if r.total != c.truth() {
				t.Fatalf("replica %d: deltas sum to %+v, accepted were %+v", i, r.total, c.truth())
			}
			for _, o := range c.origins {
				if r.rows[o.id] != o.own {
					t.Fatalf("replica %d has %+v of origin %v, which is at %+v", i, r.rows[o.id], o.id, o.own)
				}
			}
		}
	})
	if rolls == 0 {
		t.Error("no generation was rolled: the test did not test it")
	}
}

// Without rolls the value of the rows themselves is the sum, relays included.
func TestCounterValueIsTheSumWithinAGeneration(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		up, down := GCounter{}, GCounter{}
		truth, a, b := PN{}, PN{}, PN{}
		for i := range rapid.IntRange(1, 30).Draw(t, "steps") {
			o := Origin(rapid.IntRange(1, 3).Draw(t, "origin"))
			row := truth[o]
			row.Birth, row.Seq = 1, uint64(i+1)
			n := rapid.Uint64Range(0, 100).Draw(t, "n")
			if rapid.Bool().Draw(t, "down") {
				row.Refunded += n
				down.Add(o, n)
			} else {
				row.Consumed += n
				up.Add(o, n)
			}
			truth[o] = row
			rapid.SampledFrom([]PN{a, b}).Draw(t, "to").JoinRow(o, row)
		}
		a.Join(b)
		b.Join(a)
		a.Join(truth)
		b.Join(a)
		want, wantNegative := Total{up.Value(), down.Value()}.Net()
		for _, p := range []PN{a, b} {
			if got, negative := p.Value(); got != want || negative != wantNegative {
				t.Fatalf("value %v %v, want %v %v", got, negative, want, wantNegative)
			}
		}
	})
}

// Shows why a run waits for all members before it opens a generation.
func TestEarlyRollLosesTheTail(t *testing.T) {
	replica := oracleReplica{rows: PN{}}
	replica.receive(1, Row{Birth: 1, Consumed: 40, Seq: 1})
	// The flush {Birth: 1, Consumed: 100, Seq: 2} is in transit when the origin rolls.
	replica.receive(1, Row{Birth: 3, Consumed: 5, Seq: 3})
	replica.receive(1, Row{Birth: 1, Consumed: 100, Seq: 2})
	if got := replica.total.Consumed.Uint64(); got != 45 {
		t.Errorf("counted %d; the rule in the comment of Row.Birth may be obsolete", got)
	}
}
