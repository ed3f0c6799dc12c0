package claim

import (
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/rating"
)

func correction() *Correction {
	at := crdt.HLC(1<<40) << 16
	return &Correction{
		Header:  Header{Node: 7, At: at, Applied: true, Expires: at.WallMS() + CorrectionLife.Milliseconds()},
		EventID: "call-1", Reason: "test run", By: "ck_1",
		Usage: rating.Usage{InputTokens: 3, Requests: 1},
		Base: Base{
			Node: 6, At: at - 1, Price: PriceRef{"gpt-*", 1_600_000_000_000},
			Event: rating.Event{Agent: "bot", Model: "gpt-4", OccurredAt: 1_700_000_000_000, Consume: true, Usage: rating.Usage{InputTokens: 10, Requests: 1}},
		},
		Effects: taken,
	}
}

// The form on disk must not change.
func TestCorrectionRoundTrip(t *testing.T) {
	c := correction()
	value := c.Encode()
	const golden = "010301000000000000000663616c6c2d3108746573742072756e04636b5f310300000001000000000000000600ffffffffffffff80d095ffbc3103626f74056770742d340a00000001056770742d2a8080babbc82e010d64656661756c7400626f7400008087a70e"
	if got := hex.EncodeToString(value); got != golden {
		t.Errorf("got %s, want %s", got, golden)
	}
	if got, ok := DecodeCorrection(7, &crdt.Register{Value: value}); !ok || !reflect.DeepEqual(got, c) {
		t.Errorf("%+v, %v", got, ok)
	}
	for cut := range value {
		if _, ok := DecodeCorrection(7, &crdt.Register{Value: value[:cut]}); ok {
			t.Errorf("%d bytes are a correction", cut)
		}
	}
	id := ForEvent("default", "call-1")
	if event, node, ok := ParseCorrectionKey(id.Corrections().Key(7)); !ok || event != id || node != 7 {
		t.Errorf("%+v %v %v", event, node, ok)
	}
}

// An ID may name another event after its life. The corrections of both are independent.
func TestCorrectionsOfAReusedIDAreNoCompetitors(t *testing.T) {
	first, second := correction(), correction()
	second.Base.At += crdt.HLC(EventLife.Milliseconds()) << 16
	second.Node = 8
	all := []*Correction{first, second}
	if got := Competitors(all, first.Base.At); len(got) != 1 || got[0] != first {
		t.Errorf("%+v", got)
	}
	events := []*Event{{Header: Header{Node: 6, At: first.Base.At}}, {Header: Header{Node: 6, At: second.Base.At}}}
	alive := func(crdt.NodeID) bool { return false }
	if got := Corrected(&second.Base, events, alive); got != events[1] {
		t.Errorf("%+v", got)
	}
	if got := Corrected(&second.Base, events[:1], alive); got != nil {
		t.Errorf("the claim is forgotten, got %+v", got)
	}
}

func FuzzDecodeCorrection(f *testing.F) {
	f.Add(correction().Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		c, ok := DecodeCorrection(1, &crdt.Register{Value: b})
		if !ok {
			return
		}
		if again, ok := DecodeCorrection(1, &crdt.Register{Value: c.Encode()}); !ok || !reflect.DeepEqual(again, c) {
			t.Fatalf("%x is %+v, then %+v", b, c, again)
		}
	})
}
