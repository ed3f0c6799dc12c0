package storage

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/openclaw/clawd/crdt"
)

// Only this file builds and parses keys. They are a disk format: testdata/keys.golden contains
// examples.
//
//	b/ <kind> <escaped key>   cell
//	h/ <escaped bucket key>   high-water mark of this node
//	j/ <number>               journal record
//	l/ <escaped register key> register with a large value
//	m/self  m/run             identity of this node, its current run
//	m/donor                   node whose state was imported
//	m/commit                  number of the latest commit (see memtableFilter)
//	m/collected/ <run>        ended run whose rows were collected
//	m/timed                   run for which the timers are complete
//	o/ <run>                  descriptor of a run
//	r/ <escaped register key> register, or the head of a large one
//	s/ <run> <seq>            by-seq index
//	t/ <queue> <time> <key>   timer of a register
//	v/ <run>                  version vector entry of a run
//
// Numbers have eight bytes, big endian. In an escaped key, each 0x00 is written as 0x00 0xff,
// and the key ends with 0x00 0x01. Escaped keys thus sort like raw keys, and none is a prefix
// of another. The escaped form of a prefix, without the end marker, is a prefix of the escaped
// key.
const (
	cellSpace      = "b/"
	highWaterSpace = "h/"
	largeSpace     = "l/"
	metaSpace      = "m/"
	runSpace       = "o/"
	registerSpace  = "r/"
	indexSpace     = "s/"
	journalSpace   = "j/"
	timerSpace     = "t/"
	vectorSpace    = "v/"

	selfKey        = metaSpace + "self"
	currentRunKey  = metaSpace + "run"
	donorKey       = metaSpace + "donor"
	commitKey      = metaSpace + "commit"
	timedKey       = metaSpace + "timed"
	collectedSpace = metaSpace + "collected/"
)

const (
	escapeByte = 0x00
	escapedNul = 0xff
	escapedEnd = 0x01
)

// escapedLen is the number of bytes appendEscaped adds.
func escapedLen(key string) int {
	return len(key) + strings.Count(key, "\x00") + 2
}

func appendEscaped(b []byte, key string) []byte {
	return append(appendEscapedPrefix(b, key), escapeByte, escapedEnd)
}

// appendEscapedPrefix escapes key without the end marker.
func appendEscapedPrefix(b []byte, key string) []byte {
	for {
		i := strings.IndexByte(key, 0)
		if i < 0 {
			return append(b, key...)
		}
		b = append(b, key[:i]...)
		b = append(b, escapeByte, escapedNul)
		key = key[i+1:]
	}
}

// unescape appends the raw form of an escaped key, which includes the end marker, to buf.
func unescape(buf, escaped []byte) ([]byte, error) {
	for i := 0; i < len(escaped); i++ {
		c := escaped[i]
		if c != escapeByte {
			buf = append(buf, c)
			continue
		}
		i++
		switch {
		case i < len(escaped) && escaped[i] == escapedNul:
			buf = append(buf, 0)
		case i == len(escaped)-1 && escaped[i] == escapedEnd:
			return buf, nil
		default:
			return nil, fmt.Errorf("storage: key %q: invalid escape sequence: %w", escaped, ErrCorrupt)
		}
	}
	return nil, fmt.Errorf("storage: key %q: missing end marker: %w", escaped, ErrCorrupt)
}

func appendCellKey(b []byte, kind crdt.Kind, key string) []byte {
	return appendEscaped(append(append(b, cellSpace...), byte(kind)), key)
}

func cellKeyLen(key string) int { return len(cellSpace) + 1 + escapedLen(key) }

// appendNamedKey builds a key from a space and an escaped key.
func appendNamedKey(b []byte, space, key string) []byte {
	return appendEscaped(append(b, space...), key)
}

func namedKeyLen(space, key string) int { return len(space) + escapedLen(key) }

// appendNumberedKey builds a key from a space and a number.
func appendNumberedKey(b []byte, space string, n uint64) []byte {
	return binary.BigEndian.AppendUint64(append(b, space...), n)
}

const (
	runKeyLen     = len(runSpace) + 8
	journalKeyLen = len(journalSpace) + 8
	indexKeyLen   = len(indexSpace) + 16
)

func appendIndexKey(b []byte, origin crdt.Origin, seq uint64) []byte {
	b = appendNumberedKey(b, indexSpace, uint64(origin))
	return binary.BigEndian.AppendUint64(b, seq)
}

const timerPrefixLen = len(timerSpace) + 1 + 8

func appendTimerKey(b []byte, t Timer) []byte {
	b = append(append(b, timerSpace...), t.Queue)
	b = binary.BigEndian.AppendUint64(b, uint64(max(t.At, 0)))
	return append(b, t.Key...)
}

func parseTimerKey(key []byte) (t Timer, ok bool) {
	if len(key) <= timerPrefixLen {
		return t, false
	}
	at := binary.BigEndian.Uint64(key[len(timerSpace)+1:])
	return Timer{Queue: key[len(timerSpace)], At: int64(at), Key: string(key[timerPrefixLen:])}, true
}

// trailingNumber reads the big-endian number at the end of a key of the given length.
func trailingNumber(key []byte, keyLen int) (uint64, error) {
	if len(key) != keyLen {
		return 0, fmt.Errorf("storage: key %q has %d bytes, want %d: %w", key, len(key), keyLen, ErrCorrupt)
	}
	return binary.BigEndian.Uint64(key[keyLen-8:]), nil
}

// after returns the smallest key greater than key.
func after(key []byte) []byte { return append(key, 0) }

// prefixEnd returns the smallest key greater than all keys with this prefix, or nil if there is
// none. It overwrites prefix.
func prefixEnd(prefix []byte) []byte {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] != 0xff {
			prefix[i]++
			return prefix[:i+1]
		}
	}
	return nil
}

// namedRange returns the range of keys of a space whose raw part begins with prefix and is
// greater than from; from "" means from the beginning.
func namedRange(space, prefix, from string) (lower, upper []byte) {
	lower = appendEscapedPrefix(append(make([]byte, 0, namedKeyLen(space, prefix)), space...), prefix)
	upper = prefixEnd(append([]byte(nil), lower...))
	if from == "" || from < prefix {
		return lower, upper
	}
	return after(appendNamedKey(nil, space, from)), upper
}
