package storage

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/openclaw/clawd/crdt"
)

// A transfer contains what an empty node needs to start with the state of its donor: cells,
// registers, index, vectors and runs of one view, as key-value pairs in their disk format. Data
// of the donor itself (identity, high-water marks) is excluded.
//
// The stream has a header, chunks of key-value pairs with a checksum each, and an end record
// with the number of pairs, so that the receiver detects a truncated stream.
const (
	transferMagic  = "clawd-transfer-1\n"
	chunkVersion   = 0x61
	endVersion     = 0x62
	chunkBytes     = 256 << 10
	maxChunkBytes  = 8 << 20 // larger than the largest value
	importingKey   = metaSpace + "importing"
	importingValue = "1" // running or interrupted
	importedValue  = "2" // complete, but peers do not wait for this node yet
)

// transferSpaces is the order of the transfer. Vectors are last, so that an interrupted
// receiver claims less than it has, not more.
var transferSpaces = []string{cellSpace, registerSpace, indexSpace, collectedSpace, runSpace, vectorSpace}

// Export writes everything in v that another node can start with.
func Export(v *View, w io.Writer) error {
	if _, err := io.WriteString(w, transferMagic); err != nil {
		return err
	}
	x := exporter{w: w, chunk: []byte{chunkVersion}}
	for _, space := range transferSpaces {
		err := v.reader.Scan([]byte(space), prefixEnd([]byte(space)), func(k, val []byte) bool {
			if space == cellSpace {
				if val, x.err = v.withoutAnnexes(k, val); val == nil {
					return x.err == nil
				}
			}
			if space == registerSpace && isHead(val) {
				if val, x.err = v.wholeRecord(k); x.err != nil {
					return false
				}
			}
			x.err = x.add(k, val)
			return x.err == nil
		})
		if err = firstError(x.err, err); err != nil {
			return err
		}
	}
	return x.close()
}

type exporter struct {
	w     io.Writer
	chunk []byte
	pairs uint64
	err   error
}

func (x *exporter) add(k, v []byte) error {
	x.chunk = crdt.AppendBytes(x.chunk, k)
	x.chunk = crdt.AppendBytes(x.chunk, v)
	x.pairs++
	if len(x.chunk) < chunkBytes {
		return nil
	}
	return x.flush()
}

func (x *exporter) flush() error {
	sealed := crdt.Seal(x.chunk, 0)
	head := binary.AppendUvarint(nil, uint64(len(sealed)))
	if _, err := x.w.Write(append(head, sealed...)); err != nil {
		return err
	}
	x.chunk = append(x.chunk[:0], chunkVersion)
	return nil
}

func (x *exporter) close() error {
	if len(x.chunk) > 1 {
		if err := x.flush(); err != nil {
			return err
		}
	}
	x.chunk = binary.AppendUvarint([]byte{endVersion}, x.pairs)
	return x.flush()
}

// Import fills an empty store from a transfer. ImportUnfinished is true from the start of the
// import until a batch with FinishImport is committed; if the import fails, the data must be
// discarded. Import stores the ID of the donor. It calls progress, unless it is nil, with the
// number of bytes read so far.
func Import(s *Store, donor crdt.NodeID, r io.Reader, progress func(bytes int64)) error {
	begin := NewBatch()
	begin.putMeta(importingKey, []byte(importingValue))
	begin.putMeta(donorKey, appendDonor(nil, donor))
	if err := s.Commit(begin, true); err != nil {
		return err
	}
	in := importer{store: s, r: bufio.NewReaderSize(r, 64<<10), progress: progress}
	if err := in.run(in.apply); err != nil {
		return fmt.Errorf("storage: import: %w", err)
	}
	end := NewBatch()
	end.putMeta(importingKey, []byte(importedValue))
	return s.Commit(end, true)
}

// FinishImport marks the import as finished: from now on, peers wait for this node before they
// delete data that it may lack. A node that stops earlier must import again, because its state
// may be outdated by the time it returns.
func (b *Batch) FinishImport() {
	b.delete(len(importingKey))
	b.repr = append(b.repr, importingKey...)
}

// ImportUnfinished reports whether an import was interrupted, or peers do not know yet that it
// ended (see FinishImport).
func ImportUnfinished(s *Store) (bool, error) {
	_, found, err := s.engine.Get([]byte(importingKey), nil)
	return found, err
}

type importer struct {
	store    *Store
	r        *bufio.Reader
	progress func(int64)
	read     int64
	pairs    uint64
	buf      []byte
}

// run passes each chunk of pairs to take.
func (in *importer) run(take func(chunk []byte) error) error {
	magic := make([]byte, len(transferMagic))
	if _, err := io.ReadFull(in.r, magic); err != nil {
		return unexpected(err)
	}
	if string(magic) != transferMagic {
		return fmt.Errorf("%w: unknown transfer format", ErrUnreadable)
	}
	for {
		chunk, err := in.next()
		if err != nil {
			return err
		}
		if chunk[0] == endVersion {
			return in.end(chunk)
		}
		if err := take(chunk); err != nil {
			return err
		}
		if in.progress != nil {
			in.progress(in.read)
		}
	}
}

func (in *importer) next() ([]byte, error) {
	n, err := binary.ReadUvarint(in.r)
	if err != nil {
		return nil, unexpected(err)
	}
	if n == 0 || n > maxChunkBytes {
		return nil, fmt.Errorf("%w: chunk of %d bytes", ErrCorrupt, n)
	}
	if uint64(cap(in.buf)) < n {
		in.buf = make([]byte, n)
	}
	in.buf = in.buf[:n]
	if _, err := io.ReadFull(in.r, in.buf); err != nil {
		return nil, unexpected(err)
	}
	in.read += int64(n)
	return in.buf, nil
}

func (in *importer) apply(chunk []byte) error {
	b := NewBatch()
	b.unbuffered = true
	err := in.eachPair(chunk, func(k, v []byte) error {
		if isHead(v) && hasSpace(k, registerSpace) {
			return fmt.Errorf("%w: the donor has gone back to release 0.6.0, which omits large values: upgrade the donor", ErrUnreadable)
		}
		if len(v) > largeValueBytes && hasSpace(k, registerSpace) {
			return b.importRegister(k, v)
		}
		b.set(len(k))
		b.repr = append(b.repr, k...)
		b.setValue(v)
		return nil
	})
	if err != nil {
		return err
	}
	return in.store.Commit(b, false)
}

func (in *importer) eachPair(chunk []byte, fn func(k, v []byte) error) error {
	d, err := crdt.Open(chunk, chunkVersion)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	for d.Len() > 0 && d.Err() == nil {
		k, v := d.Bytes(maxChunkBytes), d.Bytes(maxChunkBytes)
		if d.Err() != nil {
			break
		}
		if !transferable(k) {
			return fmt.Errorf("%w: key %q is not allowed in a transfer", ErrCorrupt, k)
		}
		if err := fn(k, v); err != nil {
			return err
		}
		in.pairs++
	}
	if err := d.Err(); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return nil
}

func (in *importer) end(chunk []byte) error {
	d, err := crdt.Open(chunk, endVersion)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if n := d.Uvarint(); d.End() != nil || n != in.pairs {
		return fmt.Errorf("%w: received %d key-value pairs, the donor sent %d", ErrCorrupt, in.pairs, n)
	}
	return nil
}

func transferable(k []byte) bool {
	for _, space := range transferSpaces {
		if len(k) > len(space) && string(k[:len(space)]) == space {
			return true
		}
	}
	return false
}

func unexpected(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
