package antientropy

import (
	"encoding/binary"

	"github.com/openclaw/clawd/crdt"
)

// History is what a store has of each run. A node that was away sends it before it pulls.
//
// A node collects old rows of a run, and then cannot send them any more. Its receipt for that run
// has the greatest seq that it has dropped. From two histories, a node can thus tell whether it
// lacks changes that no pull can bring, and must rebuild its store.
type History struct {
	From     crdt.NodeID
	Restored bool // the store comes from a backup, so no peer has waited for it
	Runs     []RunHistory
	Former   []crdt.NodeID // members that have left or were forgotten

	// WithReceipts selects the second version of the message, which nodes exchange. Only that
	// version has the fields that follow, here and in RunHistory.
	//
	// The first version still occurs on disk. A node that sets a corrupt store aside keeps the last
	// known history of that store in a file. If it has none, it writes a first version with only
	// From; see rebuild.Directory.noteLoss.
	WithReceipts bool
	// Since is a time in unix ms. A run that has started before it may lack its receipt,
	// because an earlier release kept none. It is 0 if all receipts are there.
	Since int64
	// Ended has, for each run, the seq up to which the store may have dropped the tombstones of
	// deleted keys. Another store that has less of that run may still have those keys, and would
	// bring them back if it replaced this store.
	Ended crdt.VersionVector
}

// RunHistory is one run of a History. Its Vector says that the store has all changes of the run up
// to Seq, and up to the time Stable, in unix ms by the run's clock. Collected means that the store
// has deleted the rows of the run, and keeps their amounts only in its totals.
type RunHistory struct {
	crdt.Run
	Vector
	Collected bool

	Dropped   uint64 // the greatest seq of a row that only the totals still contain
	Forgotten bool   // only the receipt is left
	Estimated bool   // an earlier release has collected the run, and kept no vector
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

// Append encodes the history.
func (h *History) Append(b []byte) []byte {
	start := len(b)
	b = append(b, historyVersion)
	if h.WithReceipts {
		b[start] = receiptsVersion
	}
	b = binary.BigEndian.AppendUint64(b, uint64(h.From))
	b = appendBool(b, h.Restored)
	b = append(b, 0) // a number that only release 0.6.0 used
	b = binary.AppendUvarint(b, uint64(len(h.Runs)))
	for i := range h.Runs {
		r := &h.Runs[i]
		b = crdt.AppendRun(b, r.Run)
		b = binary.AppendUvarint(b, r.Seq)
		b = binary.AppendVarint(b, r.Stable)
		b = appendBool(b, r.Collected)
	}
	b = binary.AppendUvarint(b, uint64(len(h.Former)))
	for _, n := range h.Former {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	if h.WithReceipts {
		b = h.appendReceipts(b)
	}
	return crdt.Seal(b, start)
}

func (h *History) appendReceipts(b []byte) []byte {
	b = binary.AppendVarint(b, h.Since)
	b = crdt.AppendVersionVector(b, h.Ended)
	for i := range h.Runs {
		b = binary.AppendUvarint(b, h.Runs[i].Dropped)
		b = appendBool(b, h.Runs[i].Forgotten)
		b = appendBool(b, h.Runs[i].Estimated)
	}
	return b
}

func (h *History) readReceipts(d *crdt.Reader) {
	h.WithReceipts = true
	h.Since = d.Varint()
	h.Ended = d.VersionVector()
	for i := range h.Runs {
		h.Runs[i].Dropped = d.Uvarint()
		h.Runs[i].Forgotten = d.Byte() != 0
		h.Runs[i].Estimated = d.Byte() != 0
	}
}

// DecodeHistory reads a history.
func DecodeHistory(b []byte) (*History, error) {
	version := byte(historyVersion)
	if len(b) > 0 && b[0] == receiptsVersion {
		version = receiptsVersion
	}
	d, err := crdt.Open(b, version)
	if err != nil {
		return nil, malformed(err)
	}
	h := &History{From: crdt.NodeID(d.Uint64()), Restored: d.Byte() != 0}
	d.Uvarint()
	for range count(d, MaxOrigins) {
		h.Runs = append(h.Runs, RunHistory{Run: d.Run(), Vector: Vector{d.Uvarint(), d.Varint()}, Collected: d.Byte() != 0})
	}
	for range count(d, MaxOrigins) {
		h.Former = append(h.Former, crdt.NodeID(d.Uint64()))
	}
	if version == receiptsVersion {
		h.readReceipts(d)
	}
	return h, malformed(d.End())
}

// count reads the length of a list whose elements have at least eight bytes.
func count(d *crdt.Reader, most int) int {
	n := d.Count(8)
	if n > most {
		d.Fail(crdt.ErrCorrupt)
		return 0
	}
	return n
}
