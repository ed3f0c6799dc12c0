package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"
)

// checkFiles rejects a directory that Pebble would open with a loss of data.
//
// Pebble regards any invalid record of its manifest as the end of the manifest. This is right
// after a crash, which can tear the last record. But with a damaged byte, Pebble would open an
// older version of the store, replay a log of a newer one, and silently lose the data in
// between. Therefore, checkFiles reads the manifest before Pebble does and rejects a tail that
// no crash can have caused.
func checkFiles(fsys vfs.FS, dir string) error {
	names, err := fsys.List(dir)
	if err != nil {
		return fmt.Errorf("storage: %s: %w: %w", dir, ErrUnreadable, err)
	}
	manifest, err := atomicfs.ReadMarker(fsys, dir, "manifest")
	if err != nil {
		return fmt.Errorf("storage: %s: %w: %w", dir, ErrUnreadable, err)
	}
	if manifest == "" {
		if slices.ContainsFunc(names, isData) { // Pebble would create a new store next to it
			return fmt.Errorf("storage: %s: %w: the directory contains data, but the marker that names the manifest is missing", dir, ErrCorrupt)
		}
		return nil
	}
	b, err := readFile(fsys, fsys.PathJoin(dir, manifest))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("storage: %s: %w: %s is missing", dir, ErrCorrupt, manifest)
	}
	if err != nil {
		return fmt.Errorf("storage: %s: %w: %w", dir, ErrUnreadable, err)
	}
	if off, ok := checkRecords(b); !ok {
		return fmt.Errorf("storage: %s: %w: %s is damaged at byte %d", dir, ErrCorrupt, manifest, off)
	}
	return checkLogs(fsys, dir, names)
}

// isData reports whether a file can contain committed data.
func isData(name string) bool { return isTable(name) || isLog(name) }

// A record file consists of blocks and a block of chunks. A chunk has a checksum of everything
// after the length, a length, an encoding and a payload. A chunk does not cross a block
// boundary; if less space than a header is left, it is zero.
const (
	recordBlock  = 32 << 10
	recordHeader = 7
	diskSector   = 512 // unit that a disk writes atomically
)

// checkRecords reads chunks up to the end, or up to one that a crash may have torn. ok is false
// if a chunk is damaged.
func checkRecords(b []byte) (off int, ok bool) {
	for off < len(b) {
		rest := recordBlock - off%recordBlock
		if rest < recordHeader {
			off += rest
			continue
		}
		size, valid := chunkAt(b, off)
		if !valid {
			return off, torn(b, off, size)
		}
		off += size
	}
	return off, true
}

// chunkAt returns the size of the chunk at off, including the header, as far as it is known,
// and whether its checksum matches.
func chunkAt(b []byte, off int) (size int, valid bool) {
	if off+recordHeader > len(b) {
		return recordHeader, false
	}
	size = recordHeader + int(binary.LittleEndian.Uint16(b[off+4:]))
	if off+size > len(b) || off%recordBlock+size > recordBlock {
		return size, false
	}
	return size, checksumOf(b[off+6:off+size]) == binary.LittleEndian.Uint32(b[off:])
}

// checksumOf computes Pebble's checksum: CRC32C, rotated and offset.
func checksumOf(b []byte) uint32 {
	c := crc32.Checksum(b, castagnoli)
	return (c>>15 | c<<17) + 0xa282ead8
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// torn reports whether a crash can have left the invalid chunk at off: truncated at the end of
// the file, or with sectors that never reached the disk.
func torn(b []byte, off, size int) bool {
	for at := off; at < min(off+size, len(b)); at += diskSector - at%diskSector {
		if allZero(b[at:min(at+diskSector-at%diskSector, off+size, len(b))]) {
			return true
		}
	}
	if off%recordBlock+size > recordBlock {
		return false // a chunk cannot cross a block boundary
	}
	if off+size <= len(b) {
		return false // complete, but invalid
	}
	// The chunk is truncated, unless only its length is damaged: then the checksum
	// matches the existing bytes, or another chunk starts in them.
	if len(b)-off >= recordHeader && checksumOf(b[off+6:]) == binary.LittleEndian.Uint32(b[off:]) {
		return false
	}
	for at := off + recordHeader; at+recordHeader <= len(b); at++ {
		if _, valid := chunkAt(b, at); valid && !allZero(b[at:at+recordHeader]) {
			return false
		}
	}
	return true
}

func allZero(b []byte) bool {
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}
