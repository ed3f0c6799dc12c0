package store

import (
	"testing"

	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/test/sim/link"
)

// Three nodes write a key in turn. The first two each learn of the next write, so their answers leave out their own.
func TestAWriteThatWasReplacedTwiceIsNotReachedWithoutAValue(t *testing.T) {
	for name, silence := range map[string]int64{"relays are refused": 0, "relays are late copies": antientropy.RelayAfter.Milliseconds()} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(1, Seen{}, nil)
			for range 4 {
				w.start(w.newMachine())
			}
			write := func(m *machine, key string) (p keyvalue.Position) {
				w.Now++
				w.Must(second(m.KV.Update(w.Instant(m), tenant, func(t *keyvalue.Txn) error { return t.Set(key, []byte(m.Name), "", 0) })))
				w.Flush(m)
				m.KV.Saved(&p)
				return p
			}
			pull := func(m, from *machine) {
				w.Pull(m, from, link.AllPages)
				w.Flush(m)
			}
			for _, m := range w.Machines {
				write(m, m.Name)
			}
			w.exchange()
			w.exchange()

			a, b, c, reader := w.Machines[0], w.Machines[1], w.Machines[2], w.Machines[3]
			position := write(a, "key")
			write(b, "key")
			write(c, "key")
			pull(b, a)
			pull(a, b)
			pull(b, c)
			pull(reader, b)
			w.Now += silence
			pull(reader, a)
			_, arrival := reader.KV.Missing(&position)
			if arrival == nil && !w.exists(reader, "key") {
				t.Error("the reader has reached the first write, but has no value")
			}

			pull(reader, c)
			_, arrival = reader.KV.Missing(&position)
			if arrival != nil || !w.exists(reader, "key") {
				t.Error("the last write has not ended the doubt")
			}
		})
	}
}
