package crdt

// MaxCounter is the value beyond which a run begins a new generation of a row. It first waits until every
// member has the old generation, and meanwhile the counter grows beyond MaxCounter. The sum of two
// counters still fits into 64 bits.
const MaxCounter = 1 << 62

// Row is what one run has consumed under one key since it began the generation Birth. Only that run
// increases the row; other nodes join it. The unit is micro-tokens for buckets, and 1 for counters of the
// key-value store.
//
// Birth is the Seq of the first row of the generation. All nodes delete an idle row without a tombstone,
// and the run begins the next row with a new Birth, so that a late copy of the old row has no effect. A new
// generation does not contain the old one, so the run begins it only when every member has the last row of
// the old one.
type Row struct {
	Birth    uint64 // generation of the row
	Consumed uint64 // in this generation
	Refunded uint64 // in this generation
	TS       int64  // unix ms of the flush by the run's clock; comparable only with that clock
	Seq      uint64 // listing in the run's by-sequence index
}

// Delta is what a join added: the increase of the counters, or for a new generation their whole values.
type Delta struct {
	Consumed uint64
	Refunded uint64
	Changed  bool // the joined row differs, possibly only in TS or Seq
}

// Join returns the least row that contains both, and what o adds to r. The row with the higher Birth wins; at
// equal Birth, each counter takes its maximum. TS and Seq always take the maximum.
//
// The zero Row means that there is none: joining it changes nothing, and joining o to it adds all of o. A
// second Join of the same row returns a zero Delta.
func (r Row) Join(o Row) (joined Row, delta Delta) {
	joined = r
	switch {
	case o.Birth > r.Birth:
		joined.Birth = o.Birth
		joined.Consumed = o.Consumed
		joined.Refunded = o.Refunded
		delta.Consumed, delta.Refunded = o.Consumed, o.Refunded
	case o.Birth == r.Birth:
		joined.Consumed = max(r.Consumed, o.Consumed)
		joined.Refunded = max(r.Refunded, o.Refunded)
		delta.Consumed = joined.Consumed - r.Consumed
		delta.Refunded = joined.Refunded - r.Refunded
	}
	joined.TS = max(r.TS, o.TS)
	joined.Seq = max(r.Seq, o.Seq)
	delta.Changed = joined != r
	return joined, delta
}
