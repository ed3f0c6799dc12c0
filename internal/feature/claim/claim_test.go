package claim

import (
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

const token = 1_000_000 // µtok

var taken = []ratelimit.Effect{{Bucket: crdt.BucketKey{Tenant: "default", Agent: "bot"}.Encode(), Tokens: 15 * token}}

// The form of keys and values on disk must not change.
func TestKeys(t *testing.T) {
	for got, want := range map[string]string{
		ForEvent("default", "event-1").Key(7).Encode(): "edefault\x00zjaGP1G2uvnRY5f_s-mvUA/0000000000000007",
		ForCall("default", "key-1").Key(7).Encode():    "idefault\x00vil0VGl443OebW2oXEvp8w/0000000000000007",
	} {
		if got != want {
			t.Errorf("key %q, want %q", got, want)
		}
	}
	id := ForEvent("default", "x")
	if got, node, ok := ParseKey(id.Key(7)); !ok || got != id || node != 7 {
		t.Errorf("%+v %v %v", got, node, ok)
	}
}

func TestOnlyTheMarkOfAHoldSortsItsEventByTime(t *testing.T) {
	const opened, compactMark = 1_700_000_000_000, 1 << 47
	for id, isSorted := range map[hold.ID]bool{hold.NewID(opened, 1, 1): false, hold.NewID(opened|compactMark, 1, 1): true} {
		want := hash(id.String())
		if isSorted {
			want = "~" + id.String()[1:10] + want
		}
		if got := ForEvent("default", id.String()).Hash; got != want {
			t.Errorf("the event %s has the key %q, want %q", id, got, want)
		}
	}
}

func TestEventRoundTrip(t *testing.T) {
	c := Event{
		Header: Header{Node: 7, At: 1 << 40, Applied: true}, Price: PriceRef{"gpt-*", 1_600_000_000_000},
		Event: rating.Event{
			Agent: "bot", Model: "gpt-4", OccurredAt: 1_700_000_000_000,
			Usage: rating.Usage{InputTokens: 10, CachedInputTokens: 4, OutputTokens: 5, ReasoningTokens: 2, Requests: 1},
		},
	}
	for _, golden := range []string{
		"0101000001000000000080d095ffbc3103626f74056770742d340a04050201056770742d2a8080babbc82e",
		"0201000001000000000080d095ffbc3103626f74056770742d340a04050201056770742d2a8080babbc82e010d64656661756c7400626f7400008087a70e",
	} {
		value := c.Encode()
		if got := hex.EncodeToString(value); got != golden {
			t.Errorf("got %s, want %s", got, golden)
		}
		if got, ok := DecodeEvent(7, &crdt.Register{Value: value}); !ok || !reflect.DeepEqual(*got, c) {
			t.Errorf("%+v, %v", got, ok)
		}
		for cut := range value {
			if _, ok := DecodeEvent(7, &crdt.Register{Value: value[:cut]}); ok {
				t.Errorf("%d bytes are a claim", cut)
			}
		}
		c.Event.Consume, c.Effects = true, taken
	}
}

func TestCallRoundTrip(t *testing.T) {
	c := Call{Header: Header{Node: 7, At: 1 << 40, Applied: true, Expires: 9}, Digest: Digest{1, 2, 3}, Effects: taken, Answer: []byte("{}")}
	for _, golden := range []string{
		"010100000100000000001001020300000000000000000000000000010d64656661756c7400626f7400008087a70e027b7d",
		"020000000100000000001001020300000000000000000000000000010d64656661756c7400626f7400008087a70e018bcfe56800000000000000000300000004027b7d",
	} {
		value := c.Encode()
		if got := hex.EncodeToString(value); got != golden {
			t.Errorf("got %s, want %s", got, golden)
		}
		if got, ok := DecodeCall(7, &crdt.Register{Value: value, ExpiresAt: 9}); !ok || !reflect.DeepEqual(*got, c) {
			t.Errorf("%+v, %v", got, ok)
		}
		c.Hold, c.Applied = hold.NewID(1_700_000_000_000, 3, 4), false
	}
}

func FuzzDecodeEvent(f *testing.F) {
	f.Add((&Event{Header: Header{At: 1}, Event: rating.Event{Agent: "a", Model: "m"}}).Encode())
	f.Add((&Event{Header: Header{At: 1}, Event: rating.Event{Agent: "a", Model: "m", Consume: true}, Effects: taken}).Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		c, ok := DecodeEvent(1, &crdt.Register{Value: b})
		if !ok {
			return
		}
		if again, ok := DecodeEvent(1, &crdt.Register{Value: c.Encode()}); !ok || !reflect.DeepEqual(again, c) {
			t.Fatalf("%x is %+v, then %+v", b, c, again)
		}
	})
}

func FuzzDecodeCall(f *testing.F) {
	f.Add((&Call{Header: Header{At: 1, Applied: true}, Effects: taken, Answer: []byte("yes")}).Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		c, ok := DecodeCall(1, &crdt.Register{Value: b})
		if !ok {
			return
		}
		if again, ok := DecodeCall(1, &crdt.Register{Value: c.Encode()}); !ok || !reflect.DeepEqual(again, c) {
			t.Fatalf("%x is %+v, then %+v", b, c, again)
		}
	})
}
