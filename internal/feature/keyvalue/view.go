package keyvalue

import "github.com/openclaw/clawd/crdt"

// maxViewAttempts bounds the runs of a view whose keys change all the time.
const maxViewAttempts = 3

// View runs a transaction that is never committed. It waits only for the other views of its tenant, and so delays no write. If the keys
// that fn has read have changed meanwhile, View calls fn again. The last attempt may see them at different instants.
func (s *Store) View(tenant string, clock func() crdt.Instant, fn func(*Txn) error) error {
	for attempt := 1; ; attempt++ {
		if current, err := s.tryView(tenant, clock, fn); current || err != nil || attempt == maxViewAttempts {
			return err
		}
	}
}

// tryView reports whether all keys that fn has read were in that state at one instant.
func (s *Store) tryView(tenant string, clock func() crdt.Instant, fn func(*Txn) error) (current bool, err error) {
	t := s.begin(&s.viewers, tenant, clock)
	defer t.End()
	if err := fn(t); err != nil || len(t.items) < 2 {
		return true, err
	}
	for _, it := range t.items {
		r := reading{now: t.Now, key: Key(tenant, it.entry.Key)}
		err := s.read(&r)
		sameRegister := r.seen.Version == it.reg.Version && r.seen.Writer == it.reg.Writer
		sameCount := r.found == it.found && r.entry.Decimal() == it.entry.Decimal()
		if err != nil || !sameRegister || !sameCount {
			return false, err
		}
	}
	return true, nil
}
