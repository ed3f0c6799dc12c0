package resp

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// cursors are the positions of unfinished scans. A cursor of Redis is a number, a position in the store is a name.
// A client may continue a scan on another connection.
type cursors struct {
	mu    sync.Mutex
	count uint64
	total int
	of    map[scanner][]cursor // oldest first
}

// scanner is who may continue a scan, and whose further scans replace its cursor.
type scanner struct{ tenant, prefix string }

type cursor struct {
	id    uint64
	after string
}

const (
	maxOwnCursors = 1024
	maxCursors    = 16 * maxOwnCursors
	// Each process numbers its cursors from a random start below maxFirstCursor. Otherwise, a cursor of another node would continue
	// an unrelated scan, and skip keys. Some clients keep a cursor in a floating-point number, which is exact up to 2^53.
	maxFirstCursor = 1 << 52
)

// add returns the cursor for a position. If there are too many, it removes the oldest one of the scanner that has the most.
func (s *cursors) add(by scanner, after string) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.of == nil {
		s.of = make(map[scanner][]cursor)
		s.count = rand.Uint64N(maxFirstCursor) //nolint:gosec // a cursor is no secret
	}
	s.count++
	s.total++
	s.of[by] = append(s.of[by], cursor{s.count, strings.Clone(after)})
	if s.total > maxCursors {
		for other, list := range s.of {
			if len(list) > len(s.of[by]) {
				by = other
			}
		}
	} else if len(s.of[by]) <= maxOwnCursors {
		return s.count
	}
	s.total--
	s.of[by][0] = cursor{}
	if s.of[by] = s.of[by][1:]; len(s.of[by]) == 0 {
		delete(s.of, by)
	}
	return s.count
}

func (s *cursors) find(by scanner, id uint64) (after string, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i, found := slices.BinarySearchFunc(s.of[by], id, func(c cursor, id uint64) int { return cmp.Compare(c.id, id) })
	if !found {
		return "", false
	}
	return s.of[by][i].after, true
}

const (
	defaultCount = 10
	maxCount     = 1000
	// maxMatchWork bounds the keys of a page times the bytes of the pattern after its prefix. Each such byte may be compared with each
	// byte of a key.
	maxMatchWork = 16 << 10
)

// runScan answers SCAN cursor [MATCH pattern] [COUNT count] [TYPE type].
func runScan(c *conn, tenant string, args [][]byte) {
	id, err := strconv.ParseUint(alias(args[1]), 10, 64)
	if err != nil {
		c.reject("invalid cursor")
		return
	}
	o, err := parseScan(args[2:])
	if err != nil {
		c.refuse(err)
		return
	}
	l, err := c.newListing(o.pattern, o.count) // COUNT is only a hint
	if err != nil {
		c.refuse(err)
		return
	}
	l.showsReserved = true // as in all releases: programs find the warnings of their budgets this way
	by := scanner{tenant, c.caller.Scope().KVPrefix}
	if id != 0 {
		var found bool
		if l.page.After, found = c.server.cursors.find(by, id); !found {
			c.reject("unknown cursor: it is too old or of another node; begin again with SCAN 0, and send a whole scan to one node")
			return
		}
	}
	list, more, err := c.server.Store.ListKeys(c.server.ctx, l.page, false)
	if err != nil {
		c.refuse(err)
		return
	}
	next := uint64(0)
	if more {
		next = c.server.cursors.add(by, list[len(list)-1].Key)
	}
	start := len(c.out.b)
	c.out.array(2)
	c.out.text(strconv.FormatUint(next, 10))
	keys := make([]string, 0, len(list))
	for i := range list {
		key, included := l.keyOf(&list[i])
		sameType := o.kind == "" || strings.EqualFold(o.kind, typeOf(&list[i].Record))
		if included && sameType {
			keys = append(keys, key)
		}
	}
	c.out.array(len(keys))
	for _, key := range keys {
		c.out.text(key)
	}
	c.finish(start, nil)
}

// scanOptions are the options of SCAN.
type scanOptions struct {
	pattern pattern
	count   int
	kind    string // the type of keys that the client wants, or empty
}

func parseScan(options [][]byte) (scanOptions, error) {
	o := scanOptions{pattern: "*", count: defaultCount}
	for ; len(options) >= 2; options = options[2:] {
		value := string(options[1])
		switch option(options[0]) {
		case "MATCH":
			o.pattern = pattern(value)
		case "COUNT":
			n, err := strconv.Atoi(value)
			if err != nil || n < 1 {
				return o, &codedError{"ERR", "COUNT must be a positive number"}
			}
			o.count = min(n, maxCount)
		case "TYPE":
			o.kind = value
		default:
			return o, &codedError{"ERR", "SCAN has the options MATCH, COUNT and TYPE only"}
		}
	}
	if len(options) > 0 {
		return o, &codedError{"ERR", "syntax error in SCAN: an option has no value"}
	}
	return o, nil
}
