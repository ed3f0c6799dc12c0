package resp

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
)

// This file has the commands about all keys of a database. Each walks over the store a page at a
// time, and holds no lock between two pages, so its memory is bounded and other clients go on. The
// price is that it is not atomic: it may or may not see a key that is written meanwhile.

const (
	// maxKeysBytes bounds the reply to KEYS, which begins with the number of its keys.
	maxKeysBytes = 32 << 20
	// maxFlushedAtOnce is how many keys FLUSHDB deletes while it holds the tenant's lock for writes.
	maxFlushedAtOnce = 500
)

var (
	errManyKeys = tooLarge("reply", "is longer than %d MiB: use SCAN, or a pattern that matches fewer keys", maxKeysBytes>>20)

	errFlushOfStore = &refusalError{
		&codedError{"NOPERM", "FLUSHDB would also delete the keys of the HTTP API, which shares database 0, so nothing was deleted: " +
			"keep the cache in database 1, or use an API key with --kv-prefix, or start the nodes with --redis-allow-flushdb"},
		unknownCommandRefusal, "FLUSHDB in database 0",
	}
)

// listing selects keys of the client's database and scope.
type listing struct {
	page     api.Page
	pattern  pattern
	database string
	// showsReserved includes the keys of the nodes. Caches delete whatever KEYS lists, and may not
	// delete those keys, so KEYS lists them only for a pattern that names them.
	showsReserved bool
}

// newListing returns the listing of the keys that match, with about count keys per page.
func (c *conn) newListing(match pattern, count int) (l listing, err error) {
	if len(match) > maxMatchWork {
		return l, api.Invalid("pattern", "is longer than %d bytes: shorten it", maxMatchWork)
	}
	prefix := namePrefix(match.prefix())
	l = listing{
		page:    api.Page{Tenant: c.tenant, Limit: min(count, max(maxMatchWork/(len(match)-len(prefix)+1), 1))},
		pattern: match, database: c.database,
	}
	l.page.Prefix, err = api.PermitPrefix(c.caller, prefix)
	l.showsReserved = strings.HasPrefix(l.page.Prefix, access.ReservedPrefix)
	return l, err
}

// keyOf returns the key of an entry of the store, if the listing includes the entry.
func (l *listing) keyOf(e *api.Listed) (key string, included bool) {
	isHidden := strings.HasPrefix(e.Key, sharedScripts) || !l.showsReserved && strings.HasPrefix(e.Key, access.ReservedPrefix)
	if e.Ended || isHidden {
		return "", false
	}
	key, inDatabase := keyOf(e.Key, l.database)
	return key, inDatabase && l.pattern.matches(key)
}

// eachPage calls visit with each page of a listing. Listing a page takes a turn of the caller's tenant.
func (s *Server) eachPage(ctx context.Context, caller *access.Caller, page api.Page, visit func([]api.Listed) error) error {
	for ctx.Err() == nil {
		var turn access.Turn
		if err := turn.Take(ctx, caller, maxReplyBytes); err != nil {
			return err
		}
		entries, more, err := s.Store.ListKeys(ctx, page, false)
		turn.End()
		if err != nil {
			return err
		}
		if err := visit(entries); err != nil || !more {
			return err
		}
		page.After = entries[len(entries)-1].Key
	}
	return ctx.Err()
}

// walk calls visit with the included keys of each page, and with their names in the store.
func (c *conn) walk(l listing, visit func(keys, names []string) error) error {
	return c.server.eachPage(c.server.ctx, c.caller, l.page, func(entries []api.Listed) error {
		var keys, names []string
		for i := range entries {
			if key, included := l.keyOf(&entries[i]); included {
				keys = append(keys, key)
				names = append(names, entries[i].Key)
			}
		}
		return visit(keys, names)
	})
}

// runKeys answers KEYS pattern.
func runKeys(c *conn, _ string, args [][]byte) {
	start, count := len(c.out.b), 0
	l, err := c.newListing(pattern(args[1]), maxCount)
	if err == nil {
		err = c.walk(l, func(keys, _ []string) error {
			for _, key := range keys {
				c.out.text(key)
			}
			count += len(keys)
			if len(c.out.b)-start > maxKeysBytes {
				return errManyKeys
			}
			return c.acquireReplyMemory()
		})
	}
	var header reply
	header.array(count)
	c.out.b = slices.Insert(c.out.b, start, header.b...)
	c.finish(start, err)
}

// runDatabaseSize answers DBSIZE.
func runDatabaseSize(c *conn, _ string, _ [][]byte) {
	start, count := len(c.out.b), 0
	l, err := c.newListing("*", maxCount)
	if err == nil {
		err = c.walk(l, func(keys, _ []string) error {
			count += len(keys)
			return nil
		})
	}
	c.out.integer(int64(count))
	c.finish(start, err)
}

// runFlush answers FLUSHDB [SYNC | ASYNC]. With either option, the keys are gone at the reply.
func runFlush(c *conn, _ string, args [][]byte) {
	if len(args) == 2 && !hasWord("SYNC ASYNC", option(args[1])) {
		c.reject("syntax error: want FLUSHDB, FLUSHDB SYNC or FLUSHDB ASYNC")
		return
	}
	start := len(c.out.b)
	err := c.flush()
	c.out.ok()
	c.finish(start, err)
}

func (c *conn) flush() error {
	l, err := c.newListing("*", maxFlushedAtOnce)
	if err != nil {
		return err
	}
	l.showsReserved = false
	sharesKeysWithAPI := c.database == "" && c.caller.Scope().KVPrefix == ""
	if sharesKeysWithAPI && !c.server.AllowFlush {
		return errFlushOfStore
	}
	// A deletion applies to one key, and this node cannot delete a key that it has not heard of.
	c.server.Store.FetchFromPeers(c.server.ctx)
	deleted := 0
	err = c.walk(l, func(_, names []string) error {
		deleted += len(names) // After an error, the page may be deleted, too.
		return c.deletePage(names)
	})
	target := "Redis database " + cmp.Or(strings.TrimPrefix(c.database, markDatabase), "0")
	c.server.Gateway.AuditDeletion(c.caller, c.RemoteAddr().String(), "FLUSHDB", target, deleted)
	return err
}

// deletePage waits for the disk, so that a large database does not fill the node's write buffer.
func (c *conn) deletePage(names []string) error {
	if len(names) == 0 {
		return nil
	}
	err := c.transact(func() error {
		for _, name := range names {
			if err := c.permitKey(name, api.Deleting); err != nil {
				return err
			}
			if _, err := c.tx.Delete(name); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	c.wrote = true // also if the store answers before the disk
	return c.server.Store.AwaitCommit(c.server.ctx, c.unsaved.commit)
}
