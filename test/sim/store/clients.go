package store

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/platform/errkind"
)

// client sends each request after the response to the one before it, to any node.
type client struct {
	name     string
	careless bool   // it sends no position
	position string // as a node has written it
	open     *request
	own      *ownKey                   // nil for the client of a limiter
	shared   map[string]keyvalue.Entry // the latest state that it has seen

	owesExpiry bool // of the window that it has begun
}

// request waits for the disk of its node, or for other nodes.
type request struct {
	at       *machine
	position keyvalue.Position
	flush    uint64 // 0 = none
	majority bool
	answered func()
}

// request lets an idle client call a node, as package service does.
func (w *world) request(m *machine, call func(*client, *machine)) {
	w.requestOf(pick(w, w.clients...), m, call)
}

func (w *world) requestOf(c *client, m *machine, call func(*client, *machine)) {
	if c.open != nil {
		return
	}
	r := &request{at: m, answered: func() {}}
	w.Must(r.position.Parse(c.position))
	if from, arrival := m.KV.Missing(&r.position); arrival != nil {
		w.Note(m, "wait for a position")
		w.pullFrom(m, from)
	}
	if _, arrival := m.KV.Missing(&r.position); arrival != nil {
		w.Note(m, "position not reached")
		return
	}
	c.open = r
	call(c, m)
	if m.KV.Unsaved(&r.position) {
		r.flush = m.Node.RequestFlush().Flush
	}
}

func (w *world) everyClient() []*client { return slices.Concat(w.clients, w.limiters) }

// respond answers the requests that need not wait any more.
func (w *world) respond() {
	for _, c := range w.everyClient() {
		r := c.open
		if r == nil || !r.at.Runs() || r.at.Node.Durable() < r.flush {
			continue
		}
		if r.flush != 0 {
			r.at.KV.Saved(&r.position)
			r.flush = 0
		}
		if members, lacking := r.at.KV.Lacking(&r.position); r.majority && members-len(lacking) <= members/2 {
			if w.OneIn(30) {
				c.open = nil // it gives up
			}
			continue
		}
		c.open = nil
		if !c.careless {
			c.position = r.at.KV.Text(&r.position)
		}
		w.Logf("%v answers %s with the position %s", r.at, c.name, c.position)
		r.answered()
	}
}

// abandon ends the requests of a process that has crashed. They may or may not have taken effect.
func (w *world) abandon(m *machine) {
	for _, c := range w.everyClient() {
		if c.open != nil && c.open.at == m {
			c.open = nil
			if c.own != nil && c.own.uncertain {
				w.finished = slices.DeleteFunc(w.finished, func(k *ownKey) bool { return k == c.own })
				w.newKey(c)
			}
		}
	}
}

// update runs the transaction of a request.
func (w *world) update(c *client, what string, fn func(*keyvalue.Txn) error) {
	r := c.open
	w.Logf("%s at %v: %s", c.name, r.at, what)
	_, err := r.at.KV.Update(w.Instant(r.at), tenant, func(t *keyvalue.Txn) error {
		t.Position = &r.position
		return fn(t)
	})
	w.Must(err)
}

func (w *world) read(m *machine, key string, p *keyvalue.Position) (keyvalue.Entry, bool) {
	e, found, err := m.KV.Read(w.Instant(m), tenant, key, p)
	w.Must(err)
	return e, found
}

func second[T any](_ T, err error) error { return err }

// Some draws of useOwnKey.
const (
	setValue  = 0
	setExpiry = 3
	count     = 7
)

// useOwnKey reads or changes the key that only this client uses, and follows it in a model.
func (w *world) useOwnKey(c *client, m *machine) {
	k, wall := c.own, w.Instant(m).Wall
	k.expire(wall)
	if !c.careless {
		e, found := w.read(m, k.name, &c.open.position)
		if got := describe(&e, found); got != k.String() {
			w.fail("session", "%s reads %s at %v: expected %s, got %s", c.name, k.name, m, k, got)
		}
		w.Seen["read of an own write"]++
	}
	k.uncertain, c.open.answered = true, func() { k.uncertain = false }
	at := wall + dayMS + w.Rand.Int64N(1000)
	if !w.skewed && !c.careless && w.OneIn(2) {
		at = wall + 1 + w.Rand.Int64N(60_000)
	}
	draw := w.Rand.IntN(10)
	if w.changes != nil {
		draw = pick(w, w.changes...)
	}
	switch {
	case draw < 3 || c.careless && draw > 6:
		value, at := strconv.Itoa(w.Rand.IntN(1000)), pick(w, 0, at)
		w.update(c, fmt.Sprintf("set %s to %s until %d", k.name, value, at), func(t *keyvalue.Txn) error {
			if !c.careless && w.OneIn(2) {
				_, _, err := t.Get(k.name)
				w.Must(err)
			}
			return t.Set(k.name, []byte(value), "", at)
		})
		k.state = state{found: true, text: value, expires: at}
	case draw < 6:
		at := pick(w, 0, at, at)
		w.update(c, fmt.Sprintf("expire %s at %d", k.name, at), func(t *keyvalue.Txn) error { return second(t.Expire(k.name, at)) })
		if k.found {
			k.expires = at
		}
	case draw < 7:
		w.update(c, "delete "+k.name, func(t *keyvalue.Txn) error { return second(t.Delete(k.name, nil)) })
		k.state = state{}
	case k.set || !k.found && w.OneIn(2):
		w.changeOwnSet(c, pick(w, 0, 0, at))
	default:
		w.update(c, "increment "+k.name, func(t *keyvalue.Txn) error { return second(t.Count(k.name, 1)) })
		n, _ := strconv.Atoi(k.text) // an absent key counts as 0
		k.found, k.text = true, strconv.Itoa(n+1)
	}
}

func (w *world) changeOwnSet(c *client, at int64) {
	k, member := c.own, pick(w, "x", "y", "z")
	if w.OneIn(3) {
		w.update(c, "remove "+member+" from "+k.name, func(t *keyvalue.Txn) error { return second(t.Remove(k.name, []string{member})) })
		k.members = slices.DeleteFunc(k.members, func(m string) bool { return m == member })
		return
	}
	w.update(c, fmt.Sprintf("add %s to %s until %d", member, k.name, at), func(t *keyvalue.Txn) error {
		return second(t.Add(k.name, []string{member}, at))
	})
	k.found, k.set = true, true
	if !slices.Contains(k.members, member) {
		k.members = append(k.members, member)
	}
	if at != 0 {
		k.expires = at
	}
}

// useShared reads and changes a value or a counter that all clients use.
func (w *world) useShared(c *client, m *machine) {
	key := pick(w, "value", "counter")
	e := w.readShared(c, m, key, &c.open.position)
	if w.OneIn(3) {
		w.update(c, "write the "+key, func(t *keyvalue.Txn) (err error) {
			if key == "value" {
				e, _, err = t.Put(key, keyvalue.Write{Value: []byte(c.name)})
			} else {
				e.Number, err = t.Increment(key, 1)
			}
			return err
		})
	}
	c.open.answered = func() { c.shared[key] = e }
}

// readShared reads a shared key, and compares it with what the client has seen before.
func (w *world) readShared(c *client, m *machine, key string, p *keyvalue.Position) keyvalue.Entry {
	e, _ := w.read(m, key, p)
	if had := c.shared[key]; !c.careless && (e.Version < had.Version || e.Number < had.Number) {
		w.fail("monotonic", "%s reads the %s at %v: expected at least version %v and count %d, got %v and %d", c.name, key, m,
			had.Version, had.Number, e.Version, e.Number)
	}
	return e
}

// checkSessions checks what each client would read on a machine now. A wrong state seldom lasts until a client happens to ask.
func (w *world) checkSessions(m *machine) {
	for _, c := range w.clients {
		var p keyvalue.Position
		w.Must(p.Parse(c.position))
		if _, arrival := m.KV.Missing(&p); arrival == nil {
			w.readShared(c, m, "value", &p)
		}
	}
}

// useWindow counts a call as the limiters for Redis do.
func (w *world) useWindow(c *client, m *machine) {
	at := w.Instant(m).Wall + dayMS
	w.update(c, "count in the window", func(t *keyvalue.Txn) error {
		_, found, err := t.Get("window")
		begins := !found && (w.window.first != 0 || w.OneIn(2))
		if err == nil && begins {
			err = t.Set("window", strconv.AppendInt(nil, w.window.first, 10), "", at)
		}
		if err == nil {
			_, err = t.Count("window", 1)
		}
		if err == nil && !found && !begins {
			_, err = t.Expire("window", at)
		}
		if !found {
			w.Seen["window begins"]++
		}
		return err
	})
	w.window.sent++
	c.open.answered = func() { w.window.answered++ }
}

// useSet adds to or removes from the set that all clients use.
func (w *world) useSet(c *client, m *machine) {
	member := strconv.Itoa(w.Rand.IntN(4))
	tx := m.Node.Read()
	visible := m.Peers.Visible(tx)
	tx.End()
	if w.OneIn(2) {
		a := &addition{member: member, at: m, run: m.Node.Run, after: visible[m.Node.Run]}
		w.additions = append(w.additions, a)
		w.update(c, "add "+member, func(t *keyvalue.Txn) error { return second(t.Add("set", []string{member}, 0)) })
		r := c.open
		r.answered = func() { a.position = m.KV.Text(&r.position) }
		return
	}
	var seen []*addition
	mayBeSeen := map[*machine]bool{m: true} // an addition replaces the earlier ones of its machine, so a removal that sees it removes those
	for _, a := range slices.Backward(w.additions) {
		if a.member != member {
			continue
		}
		if mayBeSeen[a.at] || visible[a.run] > a.after {
			mayBeSeen[a.at] = true
			a.mayBeRemoved = true
		} else if a.position != "" {
			w.Seen["removal concurrent with an addition"]++
		}
		var p keyvalue.Position
		w.Must(p.Parse(a.position))
		if _, arrival := m.KV.Missing(&p); a.position != "" && arrival == nil {
			seen = append(seen, a)
		}
	}
	w.update(c, "remove "+member, func(t *keyvalue.Txn) error { return second(t.Remove("set", []string{member})) })
	c.open.answered = func() {
		for _, a := range seen {
			a.removed = true
		}
	}
}

func (w *world) writeToMajority(c *client, m *machine) {
	w.keys++
	key := fmt.Sprint("kept", w.keys)
	w.update(c, "write "+key+" to a majority", func(t *keyvalue.Txn) error {
		if w.OneIn(2) {
			return second(t.Increment(key, 1))
		}
		return t.Set(key, []byte("1"), "", 0)
	})
	c.open.majority, c.open.answered = true, func() {
		w.Note(m, "write on a majority")
		w.kept = append(w.kept, key)
	}
}

func (w *world) exists(m *machine, key string) bool {
	_, err := m.KV.Get(w.Instant(m), tenant, key)
	if errors.Is(err, errkind.NotFound) {
		return false
	}
	w.Must(err)
	return true
}
