package resp

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/format/glob"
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
)

// add returns the cursor for a position. If there are too many, it removes the oldest one of the scanner that has the most.
func (s *cursors) add(by scanner, after string) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.of == nil {
		s.of = make(map[scanner][]cursor)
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
	page, by := api.Page{Tenant: tenant, Limit: defaultCount}, scanner{tenant, c.caller.Scope().KVPrefix}
	if id != 0 {
		var found bool
		if page.After, found = c.server.cursors.find(by, id); !found {
			c.reject("unknown cursor: it is too old or of another node; begin again with SCAN 0")
			return
		}
	}
	pattern, kind, ok := c.parseScan(args[2:], &page)
	if !ok {
		return
	}
	page.Limit = min(page.Limit, max(maxMatchWork/(len(pattern)-len(page.Prefix)+1), 1)) // COUNT is only a hint
	if page.Prefix, err = api.PermitPrefix(c.caller, page.Prefix); err != nil {
		c.refuse(err)
		return
	}
	list, more, err := c.server.Store.ListKeys(c.server.ctx, page, false)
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
	names := make([]string, 0, len(list))
	for i := range list {
		key, here := keyOf(list[i].Key, c.database)
		sameType := kind == "" || strings.EqualFold(kind, typeOf(&list[i].Record))
		if here && !list[i].Ended && sameType && (pattern == "" || glob.Match(pattern, key)) && !strings.HasPrefix(key, sharedScripts) {
			names = append(names, key)
		}
	}
	c.out.array(len(names))
	for _, name := range names {
		c.out.text(name)
	}
	c.finish(start, nil)
}

// parseScan reads the options of SCAN. kind is the type of keys that the client wants, or empty.
func (c *conn) parseScan(options [][]byte, page *api.Page) (pattern, kind string, ok bool) {
	for ; len(options) >= 2; options = options[2:] {
		value := string(options[1])
		switch option(options[0]) {
		case "MATCH":
			if strings.ContainsAny(value, `[\`) {
				c.reject(`the pattern has [ or \: only * and ? are supported`)
				return "", "", false
			}
			if len(value) > maxMatchWork {
				c.reject("the pattern is longer than %d bytes", maxMatchWork)
				return "", "", false
			}
			pattern, page.Prefix = value, namePrefix(glob.Prefix(value))
		case "COUNT":
			n, err := strconv.Atoi(value)
			if err != nil || n < 1 {
				c.reject("COUNT must be a positive number")
				return "", "", false
			}
			page.Limit = min(n, maxCount)
		case "TYPE":
			kind = value
		default:
			c.reject("SCAN has the options MATCH, COUNT and TYPE only")
			return "", "", false
		}
	}
	if len(options) > 0 {
		c.reject("syntax error in SCAN: an option has no value")
		return "", "", false
	}
	return pattern, kind, true
}
