package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/openclaw/clawd/crdt"
)

// Version bytes at the start of each value. An index value starts with the kind of its target
// instead; it has only the engine's checksums, because it can be rebuilt from the cells and
// registers.
const (
	registerVersion  = 1
	headVersion      = 0x48 // in the place of a register
	runVersion       = 1
	vectorVersion    = 1
	highWaterVersion = 1
	selfVersion      = 1
	markerVersion    = 1
	donorVersion     = 1
)

// maxClusterBytes limits the length of the cluster name.
const maxClusterBytes = 255

// Self is the identity of a data directory.
type Self struct {
	Node      crdt.NodeID
	Cluster   string
	CreatedMS int64 // unix ms
}

// Vector is the version vector entry of one run.
type Vector struct {
	Seq    uint64 // this node has everything up to Seq, or has superseded or collected it
	Stable int64  // unix ms of the run's clock up to which the same holds
}

// HighWater is this node's high-water mark of a bucket in the durability mode `reserve`:
// consumption of row generation Birth up to Mark is accounted for, even after a crash.
type HighWater struct {
	Birth uint64
	Mark  uint64 // µtok
}

func (v Vector) append(b []byte) []byte {
	start := len(b)
	b = binary.AppendUvarint(append(b, vectorVersion), v.Seq)
	return crdt.Seal(binary.AppendVarint(b, v.Stable), start)
}

func decodeVector(b []byte) (v Vector, err error) {
	d, err := crdt.Open(b, vectorVersion)
	if err != nil {
		return Vector{}, err
	}
	v = Vector{Seq: d.Uvarint(), Stable: d.Varint()}
	return v, d.End()
}

func (hw HighWater) append(b []byte) []byte {
	start := len(b)
	b = binary.AppendUvarint(append(b, highWaterVersion), hw.Birth)
	return crdt.Seal(binary.AppendUvarint(b, hw.Mark), start)
}

func decodeHighWater(b []byte) (hw HighWater, err error) {
	d, err := crdt.Open(b, highWaterVersion)
	if err != nil {
		return HighWater{}, err
	}
	hw = HighWater{Birth: d.Uvarint(), Mark: d.Uvarint()}
	return hw, d.End()
}

func (s Self) append(b []byte, schema uint64) []byte {
	start := len(b)
	b = binary.AppendUvarint(append(b, selfVersion), schema)
	b = binary.BigEndian.AppendUint64(b, uint64(s.Node))
	b = crdt.AppendString(b, s.Cluster)
	return crdt.Seal(binary.AppendVarint(b, s.CreatedMS), start)
}

func decodeSelf(b []byte) (s Self, schema uint64, err error) {
	d, err := crdt.Open(b, selfVersion)
	if err != nil {
		return Self{}, 0, err
	}
	schema = d.Uvarint()
	if !isKnownSchema(schema) {
		return Self{}, schema, d.Err() // the remaining fields have an unknown format
	}
	s.Node = crdt.NodeID(d.Uint64())
	s.Cluster = d.String(maxClusterBytes)
	s.CreatedMS = d.Varint()
	return s, schema, d.End()
}

func appendDonor(b []byte, n crdt.NodeID) []byte {
	start := len(b)
	return crdt.Seal(binary.BigEndian.AppendUint64(append(b, donorVersion), uint64(n)), start)
}

func decodeDonor(b []byte) (crdt.NodeID, error) {
	d, err := crdt.Open(b, donorVersion)
	if err != nil {
		return 0, err
	}
	n := crdt.NodeID(d.Uint64())
	return n, d.End()
}

func appendRegister(b []byte, r crdt.Register) []byte {
	start := len(b)
	return crdt.Seal(crdt.AppendRegister(append(b, registerVersion), r), start)
}

func decodeRegister(b []byte) (r crdt.Register, err error) {
	r, err = readRegister(b)
	r.Value = bytes.Clone(r.Value)
	return r, err
}

// readRegister is decodeRegister without copying: the value shares the memory of b.
func readRegister(b []byte) (r crdt.Register, err error) {
	d, err := crdt.Open(b, registerVersion)
	if err != nil {
		return crdt.Register{}, err
	}
	r = d.Register()
	return r, d.End()
}

func appendRun(b []byte, r crdt.Run) []byte {
	start := len(b)
	return crdt.Seal(crdt.AppendRun(append(b, runVersion), r), start)
}

func decodeRun(b []byte) (r crdt.Run, err error) {
	d, err := crdt.Open(b, runVersion)
	if err != nil {
		return crdt.Run{}, err
	}
	r = d.Run()
	return r, d.End()
}

func appendMarker(b []byte) []byte { return crdt.Seal(append(b, markerVersion), len(b)) }

func decodeMarker(b []byte) error {
	d, err := crdt.Open(b, markerVersion)
	if err != nil {
		return err
	}
	return d.End()
}

func decodeIndex(b []byte) (kind crdt.Kind, key []byte, err error) {
	if len(b) == 0 || !crdt.Kind(b[0]).Valid() {
		return 0, nil, crdt.ErrCorrupt
	}
	return crdt.Kind(b[0]), b[1:], nil
}

// decodeError names the record and classifies the error of its decoder.
func decodeError(key []byte, err error) error {
	if errors.Is(err, crdt.ErrVersion) {
		return fmt.Errorf("storage: record %q has a newer format: %w: %w", key, ErrUnreadable, err)
	}
	return fmt.Errorf("storage: record %q: %w: %w", key, ErrCorrupt, err)
}
