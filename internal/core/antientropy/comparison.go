package antientropy

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/openclaw/clawd/crdt"
)

// This file has the messages of the consistency check, which finds changes that a node has lost;
// package replication runs it. One node hashes the records of a range of keys into sums, and sends
// a Comparison. The peer computes the same sums, and answers with its records of the sums that
// differ. If one record of 800 differs and there are 100 sums, about eight records travel.

// MaxCompared is the maximum number of keys in one step of a comparison.
const MaxCompared = 16384

// Range is the keys of one kind that begin with Prefix, follow After, and do not follow Upto. An
// empty string sets no bound.
type Range struct {
	Kind                crdt.Kind
	Prefix, After, Upto string
}

// Comparison asks a peer for the records of a range that differ from the sender's records. The
// hash of its key assigns each record to one of the sums.
type Comparison struct {
	Range
	Sums []uint64
}

// Differences answers a Comparison.
type Differences struct {
	Upto    string             // the end of the range, which the peer may have shortened
	Have    crdt.VersionVector // of the same view as Records; the greatest seq for a collected run
	Sums    []uint64
	Records []Record // all whose sum differs
}

// Record is a cell or a register.
type Record struct {
	Key      string
	Total    crdt.Total
	Rows     []RunRow
	Register *crdt.Register // nil for a cell
}

// RunRow is the row of one run.
type RunRow struct {
	Origin crdt.Origin
	crdt.Row
}

func appendSums(b []byte, sums []uint64) []byte {
	b = binary.AppendUvarint(b, uint64(len(sums)))
	for _, sum := range sums {
		b = binary.BigEndian.AppendUint64(b, sum)
	}
	return b
}

func readSums(d *crdt.Reader) []uint64 {
	sums := make([]uint64, count(d, MaxCompared))
	for i := range sums {
		sums[i] = d.Uint64()
	}
	if len(sums) == 0 {
		d.Fail(crdt.ErrCorrupt)
	}
	return sums
}

// Append encodes the request.
func (c *Comparison) Append(b []byte) []byte {
	start := len(b)
	b = append(b, comparisonVersion, byte(c.Kind))
	b = crdt.AppendString(b, c.Prefix)
	b = crdt.AppendString(b, c.After)
	b = crdt.AppendString(b, c.Upto)
	b = appendSums(b, c.Sums)
	return crdt.Seal(b, start)
}

// DecodeComparison reads a request.
func DecodeComparison(b []byte) (*Comparison, error) {
	d, err := crdt.Open(b, comparisonVersion)
	if err != nil {
		return nil, malformed(err)
	}
	c := new(Comparison)
	c.Kind = crdt.Kind(d.Byte())
	c.Prefix = d.String(crdt.MaxKeyBytes)
	c.After = d.String(crdt.MaxKeyBytes)
	c.Upto = d.String(crdt.MaxKeyBytes)
	c.Sums = readSums(d)
	known := c.Kind == crdt.KindRegister || slices.Contains(crdt.RowKinds[:], c.Kind)
	// The start of the range must have the prefix, and must not follow its end.
	if !known || !c.Contains(cmp.Or(c.After, c.Prefix)) {
		d.Fail(crdt.ErrCorrupt)
	}
	return c, malformed(d.End())
}

// Contains reports whether a key has the prefix, and does not follow the range. It ignores After.
func (r *Range) Contains(key string) bool {
	return strings.HasPrefix(key, r.Prefix) && (r.Upto == "" || key <= r.Upto)
}

// Append encodes the answer.
func (f *Differences) Append(b []byte) []byte {
	start := len(b)
	b = append(b, differencesVersion)
	b = crdt.AppendString(b, f.Upto)
	b = crdt.AppendVersionVector(b, f.Have)
	b = appendSums(b, f.Sums)
	for i := range f.Records {
		r := &f.Records[i]
		b = crdt.AppendString(b, r.Key)
		b = appendBool(b, r.Register != nil)
		if r.Register != nil {
			b = crdt.AppendRegister(b, *r.Register)
			continue
		}
		b = crdt.AppendTotal(b, r.Total)
		b = binary.AppendUvarint(b, uint64(len(r.Rows)))
		for _, row := range r.Rows {
			b = binary.BigEndian.AppendUint64(b, uint64(row.Origin))
			b = crdt.AppendRow(b, row.Row)
		}
	}
	return crdt.Seal(b, start)
}

// DecodeDifferences reads an answer. The values of its registers may refer to b.
func DecodeDifferences(b []byte) (*Differences, error) {
	d, err := crdt.Open(b, differencesVersion)
	if err != nil {
		return nil, malformed(err)
	}
	f := &Differences{Upto: d.String(crdt.MaxKeyBytes), Have: d.VersionVector(), Sums: readSums(d)}
	// The records have no count, and fill the rest of the message. End rejects what is left after
	// MaxCompared of them.
	for d.Len() > 0 && d.Err() == nil && len(f.Records) < MaxCompared {
		r := Record{Key: d.String(crdt.MaxKeyBytes)}
		if d.Byte() != 0 {
			r.Register = new(d.Register())
		} else {
			r.Total = d.Total()
			for range count(d, MaxOrigins) {
				r.Rows = append(r.Rows, RunRow{crdt.Origin(d.Uint64()), d.Row()})
			}
		}
		f.Records = append(f.Records, r)
	}
	return f, malformed(d.End())
}
