package telemetry

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"
)

// TestDenialsAreAMapThatForgets compares the table with a complete map: its entries are correct, it stays within its
// bound, and it contains the most recently denied agent.
func TestDenialsAreAMapThatForgets(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		d, all := newDenials(), map[string]Denial{}
		var buffer [16]byte
		for i := range rapid.IntRange(1, 20_000).Draw(t, "denials") {
			// A few agents again and again, and a stream of strangers.
			who := fmt.Sprintf("agent-%d", i)
			if i%3 == 0 {
				who = fmt.Sprintf("agent-%d", i%7)
			}
			n := copy(buffer[:], who)
			x := Denial{Agent: Agent{"default", string(buffer[:n])}, Wall: int64(i), Tokens: int64(i)}
			d.Add(x)
			all[who] = x
			if got, ok := d.Last(Agent{"default", who}); !ok || got.Wall != int64(i) {
				t.Fatalf("the denial just made is not there: %v, %v", got, ok)
			}
		}
		held := 0
		for who, want := range all {
			got, ok := d.Last(Agent{"default", who})
			if !ok {
				continue
			}
			held++
			if got.Wall != want.Wall || got.Agent.Name != who || got.Count == 0 {
				t.Fatalf("%s: %+v, want %+v", who, got, want)
			}
		}
		if held > denialShards*denialCapacity {
			t.Fatalf("%d agents are remembered", held)
		}
		for i := range d.shards {
			if s := &d.shards[i]; len(s.hashes) != len(s.entries) || len(s.entries) > denialCapacity {
				t.Fatalf("shard %d: %d names for %d places", i, len(s.hashes), len(s.entries))
			}
		}
		if _, ok := d.Last(Agent{"other", "agent-0"}); ok {
			t.Fatal("another tenant's agent of the same name was found")
		}
	})
}

// Agents that are denied all the time stay while strangers pass through.
func TestAgentsWithSteadyDenialsAreNotEvicted(t *testing.T) {
	t.Parallel()
	d := newDenials()
	for i := range 100_000 {
		d.Add(Denial{Agent: Agent{"default", fmt.Sprintf("stranger-%d", i)}})
		if i%50 == 0 {
			d.Add(Denial{Agent: Agent{"default", "steady"}})
		}
	}
	if x, ok := d.Last(Agent{"default", "steady"}); !ok || x.Count != 2000 {
		t.Errorf("steady: %+v, %v", x, ok)
	}
}

func TestADenialOfAKnownAgentDoesNotAllocate(t *testing.T) {
	d := newDenials()
	x := Denial{Agent: Agent{"default", "a"}, Policy: "p"}
	d.Add(x)
	if n := testing.AllocsPerRun(100, func() { d.Add(x) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkDenials(b *testing.B) {
	d := newDenials()
	x := Denial{Agent: Agent{"default", "agent-42"}, Policy: "default"}
	for b.Loop() {
		d.Add(x)
	}
}
