package hold

import (
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/openclaw/clawd/crdt"
)

// anyEndedHold draws an ended hold with one to three parts.
func anyEndedHold(t *rapid.T, id ID) *Hold {
	amount := rapid.Int64Range(0, MaxAmount)
	names := []string{"", "team-a", strings.Repeat("n", crdt.MaxNameBytes-3)}
	agent := "bot" + rapid.SampledFrom(names).Draw(t, "agent")
	own := crdt.BucketKey{Tenant: "default", Agent: agent}.Encode()
	h := &Hold{
		ID: id, ended: true, at: rapid.Int64().Draw(t, "at"), due: rapid.Int64().Draw(t, "due"), flushedAt: rapid.Int64().Draw(t, "sealed"),
		Terms: Terms{
			Opener: 7, Tenant: "default", Agent: agent, Buckets: []string{own},
			Held: Amount{Tokens: amount.Draw(t, "held")}, Cancels: rapid.Bool().Draw(t, "cancels"), Durable: rapid.Bool().Draw(t, "durable"),
		},
	}
	if rapid.Bool().Draw(t, "sized") {
		h.Model, h.Input = "model-1", amount.Draw(t, "input")
	}
	if rapid.Bool().Draw(t, "of money") {
		h.MoneyBuckets, h.Held.Money = []string{own}, amount.Draw(t, "money")
	}
	for n := range rapid.IntRange(1, 3).Draw(t, "parts") {
		h.Parts = append(h.Parts, Part{
			Node: crdt.NodeID(n + 7), Version: uint64(n + 1), Settled: rapid.Bool().Draw(t, "settled"), Late: n > 0, Cancelled: n == 2,
			Used: Amount{Tokens: amount.Draw(t, "used")}, Expires: amount.Draw(t, "expires"),
			Booked: Amount{Tokens: rapid.Int64Range(-maxBooked, maxBooked).Draw(t, "applied")},
		})
	}
	return h
}

// An archived hold is returned unchanged. A block's memory is freed with its last hold.
func TestArchiveAgainstAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var p archive
		want := map[ID]*Hold{}
		id := func(t *rapid.T) ID {
			return NewID(rapid.Int64Range(1, 2).Draw(t, "opened"), crdt.Origin(rapid.IntRange(1, 2).Draw(t, "run")), rapid.Uint32Range(240, 270).Draw(t, "id"))
		}
		t.Repeat(map[string]func(*rapid.T){
			"put": func(t *rapid.T) {
				if h := anyEndedHold(t, id(t)); p.hasRoom(h.ID) {
					p.put(h)
					want[h.ID] = h
				}
			},
			"take": func(t *rapid.T) {
				id := id(t)
				if p.has(id) != (want[id] != nil) || p.has(id) && p.hasRoom(id) {
					t.Fatalf("%s is there: %v, has room: %v", id, p.has(id), p.hasRoom(id))
				}
				if got := p.take(id); !reflect.DeepEqual(got, want[id]) {
					t.Fatalf("%+v, want %+v", got, want[id])
				}
				delete(want, id)
			},
			"drop": func(t *rapid.T) {
				id := id(t)
				p.drop(id)
				delete(want, id)
			},
			"fill": func(*rapid.T) { // the block, so that the next hold begins another
				if len(p.blocks) > 0 {
					b := &p.blocks[p.last]
					b.b = b.b[:cap(b.b)]
				}
			},
			"": func(t *rapid.T) {
				for id, h := range want {
					if times, ok := p.times(id); !ok || times != h.times() {
						t.Fatalf("%+v, %v, want %+v", times, ok, h.times())
					}
				}
				for n, b := range p.blocks {
					if b.b != nil && b.kept == 0 && uint32(n) != p.last {
						t.Fatalf("block %d is kept for nothing", n)
					}
				}
				n := 0
				for id := range p.all() {
					n++
					if want[id] == nil {
						t.Fatalf("%s is still there", id)
					}
				}
				if n != len(want) || n != p.count {
					t.Fatalf("%d holds, counted as %d, want %d", n, p.count, len(want))
				}
			},
		})
	})
}
