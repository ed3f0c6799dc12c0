package keyvalue

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/register"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/storage"
)

// A set is an observed-remove set. Each node that adds a member writes a register of its own for it, at a new version. A removal
// replaces the registers that it sees by tombstones of the same version. So an addition that it has not seen wins.
//
// The register of the key refers to the set. Its epoch is the version of what ended the key last; only later additions count. Each
// addition writes it again, so its version is never below that of a member.

// The bounds of a set. Nodes that add at the same time can exceed the first two together; no member is lost then.
const (
	MaxMembers     = 10_000
	MaxSetBytes    = 1 << 20
	MaxMemberBytes = 64 << 10
)

// maxRemovals bounds the members that a transaction removes with their sets. Collection removes the others.
const maxRemovals = 2 * MaxMembers

// hashLen is the length of the result of hashOf.
const hashLen = 22

func hashOf(text string) string {
	sum := sha256.Sum256([]byte(text))
	return base64.RawURLEncoding.EncodeToString(sum[:16])
}

// setPrefix begins the names of the registers of a set. The hash of the member and the ID of the node follow. The content type of
// such a register is the key of the set, and its value is the version of the first addition, then the member.
func setPrefix(tenant, key string) string {
	return crdt.RegisterKey{Space: crdt.SpaceSet, Tenant: tenant, Name: hashOf(key)}.Encode()
}

// memberWrite is the register of one addition or removal.
type memberWrite struct {
	name string
	reg  crdt.Register
}

const firstLen = 8

func (w *memberWrite) first() uint64 { return binary.BigEndian.Uint64(w.reg.Value) }

func (w *memberWrite) member() []byte { return w.reg.Value[firstLen:] }

func isMember(reg *crdt.Register, epoch crdt.HLC) bool {
	return !reg.Deleted && reg.Version > epoch && len(reg.Value) >= firstLen
}

// removed returns the tombstone of an addition. Collection goes by its expiry, because its version is that of the addition.
func (w *memberWrite) removed(wall int64) memberWrite {
	return memberWrite{w.name, crdt.Register{Deleted: true, Meta: w.reg.Meta, Version: w.reg.Version, Writer: w.reg.Writer, ExpiresAt: wall}}
}

// setReader reads the members of one set.
type setReader struct {
	store    *Store
	disk     *storage.Queries
	prefix   string
	epoch    crdt.HLC
	unsaved  map[string]crdt.Register // newer than the disk
	position *Position
}

// readSet returns a reader of the present state. It reads memory before the disk, which has what leaves memory meanwhile.
func (s *Store) readSet(tenant, key string, epoch crdt.HLC, p *Position) setReader {
	r := setReader{s, &s.node.Store.Queries, setPrefix(tenant, key), epoch, make(map[string]crdt.Register), p}
	s.regs.Unsaved(func(name string, reg *crdt.Register) {
		if strings.HasPrefix(name, r.prefix) {
			r.unsaved[name] = *reg
		}
	})
	return r
}

// additions returns the additions that count, by the hash of their member: at least those of the given members, and with nil all.
func (r setReader) additions(hashes []string) (map[string][]memberWrite, error) {
	prefix, unsaved := r.prefix, r.unsaved
	found := make(map[string][]memberWrite)
	see := func(name string, reg crdt.Register) {
		r.position.noteRegister(&reg)
		if isMember(&reg, r.epoch) && len(name) > len(prefix)+hashLen {
			hash := name[len(prefix):][:hashLen]
			found[hash] = append(found[hash], memberWrite{name, reg})
		}
	}
	seeStored := func(name string, reg crdt.Register) bool {
		if _, newer := unsaved[name]; !newer {
			see(name, reg)
		}
		return true
	}
	if hashes == nil {
		if err := r.readAll(seeStored, func() { clear(found) }); err != nil {
			return nil, err
		}
	}
	for _, hash := range hashes {
		if err := r.disk.Registers(prefix+hash, "", seeStored); err != nil {
			return nil, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(unsaved)) {
		see(name, unsaved[name])
	}
	return found, nil
}

// readAll passes at least the stored additions to see. If it begins again, with the index of the set, it calls again first.
func (r setReader) readAll(see func(string, crdt.Register) bool, again func()) (err error) {
	names, indexed := r.store.indexes.names(r.prefix, r.position)
	if !indexed {
		tombstones, additions := 0, 0
		err = r.disk.Registers(r.prefix, "", func(name string, reg crdt.Register) bool {
			if reg.Deleted {
				tombstones++
			} else {
				additions++
			}
			return see(name, reg) && !tooManyTombstones(tombstones, additions)
		})
		if err != nil || !tooManyTombstones(tombstones, additions) {
			return err
		}
		again()
		if names, err = r.store.indexSet(r.prefix, r.position); err != nil {
			return err
		}
	}
	for _, name := range names {
		reg, found, err := r.disk.Register(name)
		if err != nil {
			return err
		}
		if found {
			see(name, reg)
		}
	}
	return nil
}

func earliest(additions []memberWrite) memberWrite {
	return slices.MinFunc(additions, func(a, b memberWrite) int { return cmp.Compare(a.first(), b.first()) })
}

// fill adds the members to the entry of a set, in the order of their addition.
func (r setReader) fill(e *Entry) error {
	found, err := r.additions(nil)
	list := make([]memberWrite, 0, len(found))
	for _, additions := range found {
		list = append(list, earliest(additions))
	}
	slices.SortFunc(list, func(a, b memberWrite) int {
		return cmp.Or(cmp.Compare(a.first(), b.first()), cmp.Compare(a.name, b.name))
	})
	e.Members = make([]string, len(list))
	for i := range list {
		e.Members[i] = string(list[i].member())
		e.Size += len(e.Members[i])
	}
	return err
}

// setEdit is what a change of some members of a set has read.
type setEdit struct {
	setReader
	it      *item
	members []string // each once
	hashes  []string
	present map[string][]memberWrite
}

// editSet reads the given members of a set. It does not see the members that the transaction has changed, so each transaction may change
// a set once.
func (t *Txn) editSet(key string, members []string) (e setEdit, err error) {
	if len(members) > MaxMembers {
		return e, fmt.Errorf("%w: a call may name at most %d members: divide it", errkind.TooLarge, MaxMembers)
	}
	if e.it, err = t.item(key); err != nil {
		return e, err
	}
	if e.it.found && !e.it.entry.Set {
		return e, fmt.Errorf("key %q is a %s: %w", key, e.it.entry.kind(), ErrType)
	}
	e.setReader, e.hashes = t.store.readSet(t.tenant, key, EpochOf(&e.it.reg, t.Now.Wall), t.Position), make([]string, 0, len(members))
	named := make(map[string]bool, len(members))
	for _, m := range members {
		if len(m) > MaxMemberBytes {
			return e, fmt.Errorf("%w: a member has %d bytes, at most %d: store it under a key of its own", errkind.TooLarge, len(m), MaxMemberBytes)
		}
		if !named[m] {
			named[m], e.members, e.hashes = true, append(e.members, m), append(e.hashes, hashOf(m))
		}
	}
	e.present, err = e.additions(e.hashes)
	return e, err
}

// Add adds members to a set, which it creates, and returns how many are new. expiresAt, unless it is 0, also sets the expiry.
func (t *Txn) Add(key string, members []string, expiresAt int64) (added int, err error) {
	e, err := t.editSet(key, members)
	if err != nil {
		return 0, err
	}
	it, s := e.it, t.store
	if err := t.loadExpiry(it); err != nil {
		return 0, err
	}
	lastExpiry := it.expiry.version
	if it.found {
		lastExpiry = max(lastExpiry, lastExpiryOf(&it.reg))
	} else {
		lastExpiry = max(lastExpiry, s.tombstones.Floor()) // peers may still have an expiry that this node has ended
	}
	reference := crdt.Register{
		Value: setValue(e.epoch, lastExpiry), Meta: setReference, ExpiresAt: it.entry.ExpiresAt, Writer: s.node.ID,
		Version: s.versionAfter(t.Now, max(it.reg.Version, it.expiry.version)),
	}
	writes, more := make([]memberWrite, len(e.members)), setSize{}
	growth := registerBytes(key, &reference) - visibleBytes(key, &it.reg, t.Now.Wall)
	for i, m := range e.members {
		reference.Version = s.versionAfter(t.Now, reference.Version)
		w, first := &writes[i], uint64(reference.Version)
		present := e.present[e.hashes[i]]
		if len(present) > 0 {
			w := earliest(present)
			first = w.first()
		}
		w.name, w.reg = e.prefix+e.hashes[i]+s.node.ID.String(), crdt.Register{Meta: key, Version: reference.Version, Writer: s.node.ID}
		w.reg.Value = append(binary.BigEndian.AppendUint64(make([]byte, 0, firstLen+len(m)), first), m...)
		if len(present) == 0 {
			more = setSize{more.members + 1, more.bytes + len(m)}
		}
		if !slices.ContainsFunc(present, func(o memberWrite) bool { return o.name == w.name }) {
			growth += registerBytes(w.name[len(e.prefix)-hashLen:], &w.reg)
		}
	}
	if err := s.roomInSet(&e, more); err != nil {
		return 0, err
	}
	if err := s.regs.RoomToGrow(); err != nil {
		return 0, err
	}
	if err := t.admit(growth); err != nil {
		return 0, err
	}
	t.members = append(t.members, writes...)
	it.reg = reference
	it.written = true
	it.found = true
	it.entry = Entry{Key: key, Set: true, ExpiresAt: reference.ExpiresAt}
	if expiresAt != 0 {
		t.expire(it, expiresAt)
	}
	return more.members, nil
}

// Remove removes members from a set, and returns how many it had.
func (t *Txn) Remove(key string, members []string) (removed int, err error) {
	e, err := t.editSet(key, members)
	if err != nil {
		return 0, err
	}
	t.confirms = t.confirms || len(e.unsaved) > 0 || t.store.regs.IsUnsaved(e.it.name)
	if !e.it.found {
		return 0, nil
	}
	if err := t.admit(0); err != nil {
		return 0, err
	}
	for _, hash := range e.hashes {
		for _, w := range e.present[hash] {
			t.members = append(t.members, w.removed(t.Now.Wall))
		}
		removed += min(1, len(e.present[hash]))
	}
	return removed, nil
}

// emptied returns the removals of all members of a set that ends, so that its tenant has the room at once.
func (t *Txn) emptied(it *item) (removals []memberWrite, err error) {
	if len(t.members) >= maxRemovals {
		return nil, nil
	}
	found, err := t.store.readSet(t.tenant, it.entry.Key, OldestEpoch(&it.reg), nil).additions(nil)
	for _, hash := range slices.Sorted(maps.Keys(found)) {
		for _, w := range found[hash] {
			removals = append(removals, w.removed(t.Now.Wall))
		}
	}
	return removals, err
}

// examineMember returns the removal of a member whose set has ended, for the collection walk.
func (s *Store) examineMember(_, name string, reg crdt.Register) func(commit.Tx) error {
	k, err := crdt.ParseRegisterKey(name)
	if err != nil || reg.Deleted {
		return nil
	}
	key := Key(k.Tenant, reg.Meta).Encode()
	if owner, _, err := s.regs.Head(key); err != nil || reg.Version > OldestEpoch(&owner) {
		return nil
	}
	return func(tx commit.Tx) error {
		owner, _, err := s.regs.Head(key)
		if err != nil || reg.Version > OldestEpoch(&owner) {
			return err
		}
		if owner.Deleted && owner.ExpiresAt > s.regs.FinalTime(tx.Now.Wall, s.peers.HeardAll(tx)) {
			return nil // a peer has sent this tombstone, and another one may have extended the set
		}
		w := memberWrite{name, reg}
		return s.regs.Offer(tx, name, w.removed(tx.Now.Wall).reg, &register.Seen{})
	}
}

// hasMembers reports whether the disk has a register of a member under a key, or the tombstone of one.
func (s *Store) hasMembers(k crdt.RegisterKey) (found bool, err error) {
	err = s.node.Store.PeekRegisters(setPrefix(k.Tenant, k.Name), "", func(string, crdt.Register) bool {
		found = true
		return false
	})
	return found, err
}

func (s *Store) replacingMember(tx commit.Tx, name string, have, next crdt.Register, own bool) {
	s.countRegister(tx, name, &have, &next, own && !isNotice(name))
	s.noteDisplaced(&have, &next)
	if prefix := prefixOfMember(name); !next.Deleted && prefix != "" {
		s.sizes.grow(prefix, max(0, len(next.Value)-firstLen))
	}
}

type setSize struct{ members, bytes int }

func (n setSize) fits(more setSize) bool {
	return n.members+more.members <= MaxMembers && n.bytes+more.bytes <= MaxSetBytes
}

// setSizes has upper bounds of the sizes of some sets, by prefix, so that an addition need not read all members.
type setSizes struct {
	mu    sync.Mutex
	sizes map[string]setSize
}

const maxSetSizes = 1 << 14

func (c *setSizes) get(prefix string) (size setSize, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	size, known = c.sizes[prefix]
	return size, known
}

func (c *setSizes) put(prefix string, size setSize) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sizes == nil || len(c.sizes) >= maxSetSizes {
		c.sizes = make(map[string]setSize)
	}
	c.sizes[prefix] = size
}

func (c *setSizes) grow(prefix string, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if size, known := c.sizes[prefix]; known {
		c.sizes[strings.Clone(prefix)] = setSize{size.members + 1, size.bytes + bytes}
	}
}

// roomInSet returns an error if a set cannot take more members.
func (s *Store) roomInSet(e *setEdit, more setSize) error {
	size, known := s.sizes.get(e.prefix)
	if more.members == 0 || known && size.fits(more) {
		return nil
	}
	found, err := e.additions(nil)
	if err != nil {
		return err
	}
	size = setSize{members: len(found)}
	for _, additions := range found {
		size.bytes += len(additions[0].member())
	}
	s.sizes.put(e.prefix, size)
	if size.fits(more) {
		return nil
	}
	return fmt.Errorf("%w: set %q would have %d members of %d bytes, at most %d of %d: remove members, or use several keys",
		errkind.TooLarge, e.it.entry.Key, size.members+more.members, size.bytes+more.bytes, MaxMembers, MaxSetBytes)
}
