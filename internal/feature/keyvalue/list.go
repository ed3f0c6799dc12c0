package keyvalue

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/storage"
)

// Page selects a part of a tenant's keys.
type Page struct {
	Prefix string
	After  string // keys greater than this
	Limit  int    // maximum number of keys
	// Values includes the values. Unless MaxBytes is 0, the page then ends with the entry by
	// which they exceed it.
	Values   bool
	MaxBytes int
	// MaxEnded, unless it is 0, bounds the deleted and expired keys that the listing passes over. The page then ends with an entry that
	// has only a key and Ended.
	MaxEnded int
	// Position, unless it is nil, receives what the listing has read.
	Position *Position

	keysOnly bool // sets are not read
}

// List lists keys in order; more reports whether others follow. It needs little more memory
// than for the page, however large the store is.
func (s *Store) List(now crdt.Instant, tenant string, page Page) (list []Entry, more bool, err error) {
	l := lister{store: s, now: now, tenant: tenant, page: &page, unsaved: s.unsavedKeys(tenant, page.Prefix)}
	if page.Position != nil {
		defer s.NoteAll(page.Position)
		page.Position.unsaved = page.Position.unsaved || len(l.unsaved.registers)+len(l.unsaved.counters) > 0
	}
	size := 0
	for after, end := page.After, false; !end; {
		var found map[string]Entry
		if found, after, end, err = l.next(after, page.Limit+1-len(list)); err != nil {
			return nil, false, err
		}
		for _, key := range slices.Sorted(maps.Keys(found)) {
			if len(list) == page.Limit || page.MaxBytes > 0 && size > page.MaxBytes {
				return list, true, nil
			}
			e := found[key]
			if e.Set && !page.keysOnly {
				var still bool
				if e, still, err = s.Read(now, tenant, key, page.Position); err != nil {
					return nil, false, err
				} else if !still {
					continue
				}
				l.strip(&e)
			}
			list = append(list, e)
			size += e.bytes()
		}
		if !end && l.exhausted() {
			if len(list) < page.Limit {
				list = append(list, Entry{Key: after, Ended: true})
			}
			return list, true, nil
		}
	}
	return list, false, nil
}

// MaxPrefixKeys bounds the keys that one call deletes by prefix.
const MaxPrefixKeys = MaxTxnKeys

// DeletePrefix deletes the keys with a prefix that this node knows. With a limit, it deletes at most that many, and reports whether
// more are left. With the limit 0, it deletes all. After an error, the caller must not commit.
func (t *Txn) DeletePrefix(prefix string, limit int) (deleted int, more bool, err error) {
	if limit > MaxPrefixKeys {
		return 0, false, fmt.Errorf("%w: the limit is %d, at most %d", errkind.TooLarge, limit, MaxPrefixKeys)
	}
	list, more, err := t.store.List(t.Now, t.tenant, Page{Prefix: prefix, Limit: cmp.Or(limit, MaxPrefixKeys), keysOnly: true})
	if err != nil {
		return 0, false, err
	}
	if more && limit == 0 {
		return 0, false, fmt.Errorf("%w: more than %d keys have the prefix %q: give a limit, and repeat the call while more are left",
			errkind.TooLarge, MaxPrefixKeys, prefix)
	}
	t.forgetsValues = true
	for i := range list {
		if _, err := t.Delete(list[i].Key, nil); err != nil {
			return 0, false, err
		}
	}
	return len(list), more, nil
}

// lister walks over the keys of a tenant, a range at a time.
type lister struct {
	store   *Store
	now     crdt.Instant
	tenant  string
	page    *Page
	unsaved unsavedKeys
	ended   int // keys that it has passed over
}

func (l *lister) exhausted() bool { return l.page.MaxEnded > 0 && l.ended >= l.page.MaxEnded }

// unsavedKeys are the keys that the store may not have, or in an earlier version.
type unsavedKeys struct {
	registers map[string]crdt.Register
	counters  map[string]bool
}

func (s *Store) unsavedKeys(tenant, keyPrefix string) unsavedKeys {
	u := unsavedKeys{registers: make(map[string]crdt.Register), counters: make(map[string]bool)}
	s.buckets.Cells.Unsaved(crdt.KindCounter, tenant+"\x00"+keyPrefix, func(key string, _ crdt.Total) {
		if k, err := crdt.ParseCounterKey(key); err == nil {
			u.counters[k.Name] = true
		}
	})
	prefix := Key(tenant, "").Encode()
	s.regs.Unsaved(func(key string, reg *crdt.Register) {
		if name, ours := strings.CutPrefix(key, prefix); ours && strings.HasPrefix(name, keyPrefix) {
			u.registers[name] = *reg
		}
	})
	return u
}

// keyRange has all keys of one kind up to its end, or all that are left if end is "".
type keyRange struct {
	found map[string]Entry
	bytes int
	end   string
}

// next finds n or more keys after the given one. It returns the key up to which these are all,
// and whether none follow.
func (l *lister) next(after string, n int) (found map[string]Entry, upto string, end bool, err error) {
	registers := keyRange{found: make(map[string]Entry)}
	if err := l.registers(after, n, &registers); err != nil {
		return nil, "", false, err
	}
	counters := keyRange{found: registers.found}
	if err := l.counters(after, n, &counters); err != nil {
		return nil, "", false, err
	}
	upto = registers.end
	if upto == "" || counters.end != "" && counters.end < upto {
		upto = counters.end
	}
	for key, reg := range l.unsaved.registers {
		if e, listed := l.entry(key, &reg); listed && l.within(key, after) {
			registers.found[key] = e
		}
	}
	for key := range registers.found {
		if upto != "" && key > upto {
			delete(registers.found, key)
		}
	}
	return registers.found, upto, upto == "", nil
}

func (l *lister) within(key, after string) bool {
	return key > after && strings.HasPrefix(key, l.page.Prefix)
}

func (l *lister) strip(e *Entry) {
	if !l.page.Values {
		e.Value, e.Members = nil, nil
	}
}

// entry returns the entry of a value, or that of a set without its members.
func (l *lister) entry(key string, reg *crdt.Register) (e Entry, listed bool) {
	if isSet(reg, l.now.Wall) {
		return Entry{Key: key, Set: true}, true
	}
	e = EntryOf(key, *reg)
	l.strip(&e)
	return e, IsValue(reg, l.now.Wall)
}

// registers finds the registers whose present version is on disk.
func (l *lister) registers(after string, n int, r *keyRange) error {
	start, from := Key(l.tenant, l.page.Prefix).Encode(), ""
	if after != "" {
		from = Key(l.tenant, after).Encode()
	}
	references := 0
	scan := l.store.node.Store.Heads
	if l.page.Values {
		scan = l.store.node.Store.Registers
	}
	return scan(start, from, func(key string, reg crdt.Register) bool {
		k, err := crdt.ParseRegisterKey(key)
		e, listed := l.entry(k.Name, &reg)
		if _, unsaved := l.unsaved.registers[k.Name]; err != nil || unsaved || !l.within(k.Name, after) {
			return true
		}
		if !listed {
			return l.passOver(k.Name, &reg, r, &references, n)
		}
		r.found[k.Name] = e
		r.bytes += len(e.Value)
		if len(r.found) < n && (l.page.MaxBytes == 0 || r.bytes <= l.page.MaxBytes) {
			return true
		}
		r.end = k.Name
		return false
	})
}

// passOver counts a register that is no value and no set, and reports whether the range continues. The n-th visible reference ends it,
// because the counters fill the page by then.
func (l *lister) passOver(key string, reg *crdt.Register, r *keyRange, references *int, n int) (more bool) {
	if reg.Visible(l.now.Wall) {
		*references++
	} else {
		l.ended++
	}
	if *references < n && !l.exhausted() {
		return true
	}
	r.end = key
	return false
}

// counters adds the live counters.
func (l *lister) counters(after string, n int, r *keyRange) error {
	start, from := l.tenant+"\x00"+l.page.Prefix, ""
	if after != "" {
		from = crdt.AgentPrefix(l.tenant, after)
	}
	names := make(map[string]bool)
	err := l.store.node.Store.Cells(crdt.KindCounter, start, from, func(key string, _ *storage.Cell) bool {
		if k, err := crdt.ParseCounterKey(key); err == nil && l.within(k.Name, after) {
			names[k.Name] = true
			r.end = k.Name
		}
		return len(names) < n
	})
	if err != nil {
		return err
	}
	if len(names) < n {
		r.end = ""
	}
	for name := range l.unsaved.counters {
		if l.within(name, after) && (r.end == "" || name <= r.end) {
			names[name] = true
		}
	}
	for name := range names {
		e, live, err := l.store.Read(l.now, l.tenant, name, l.page.Position)
		if err != nil {
			return err
		}
		if live && e.Counter {
			r.found[name] = e
		} else if !live {
			l.ended++
		}
	}
	return nil
}
