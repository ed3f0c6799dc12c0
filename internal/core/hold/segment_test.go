package hold

import (
	"encoding/hex"
	"fmt"
	"testing"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

const token = 1_000_000 // µtok

func TestSegmentRoundTrip(t *testing.T) {
	h := &Hold{
		ID: NewID(1_700_000_000_000, 3, 4),
		Terms: Terms{
			Opener: 7, Tenant: "default", Agent: "bot", Buckets: []string{crdt.BucketKey{Tenant: "default", Agent: "bot"}.Encode()},
			Held: Amount{Tokens: 5 * token}, Cancels: true, Durable: true, Model: "gpt-4", Input: 3 * token,
		},
		Parts: []Part{{Node: 9, Version: 2, Settled: true, Late: true, Used: Amount{Tokens: 4 * token}, Expires: 1_700_000_060_000, Booked: Amount{Tokens: -token}}},
	}
	checkSegment(t, h, segmentFormat, "01018bcfe568000000000000000003000000043700000000000000070764656661756c7403626f74010d64656661756c7400626f740000c096b102028092f401e0a499ffbc31ff887a056770742d34c08db701")
	h.MoneyBuckets, h.Held.Money = []string{crdt.BucketKey{Tenant: "default", Agent: "acme"}.Encode()}, 5
	h.Parts[0].Used.Money, h.Parts[0].Booked.Money = 3, -2
	checkSegment(t, h, segmentMoneyFormat, "02018bcfe568000000000000000003000000043700000000000000070764656661756c7403626f74010d64656661756c7400626f740000c096b102028092f401e0a499ffbc31ff887a056770742d34c08db701010e64656661756c740061636d650000050303")
	addClasses(h)
	checkSegment(t, h, segmentClassFormat, "03018bcfe568000000000000000003000000043700000000000000070764656661756c7403626f74010d64656661756c7400626f740000c096b102028092f401e0a499ffbc31ff887a056770742d34c08db701010e64656661756c740061636d650000050303010d64656661756c7400626f74000002040608020004040202040000020003")
	if node, _, ok := parseSegmentName(segmentKey(9, 3, 1).Name); !ok || node != 9 {
		t.Errorf("%v %v", node, ok)
	}
	for got, want := range map[string]string{
		segmentKey(9, 3, 1).Encode(): "h\x000000000000000009/0000000000000003/0000000000000001",
		ForgottenKey(9).Encode():     "h\x000000000000000009/floor",
	} {
		if _, err := crdt.ParseRegisterKey(got); err != nil || got != want {
			t.Errorf("key %q, %v, want %q", got, err, want)
		}
	}
}

func addClasses(h *Hold) {
	p := &h.Parts[0]
	h.Weighted = []Weighted{{h.Buckets[0], ratelimit.Factors(numbers{1, 2, 3, 4}.split())}}
	h.Held.split, p.Used.split = splitOf(numbers{1, 0, 2, 2}.split()), splitOf(numbers{1, 1, 2, 0}.split())
	p.Booked.split = p.Used.minus(h.Held).split
}

// checkSegment writes a part and reads it again. golden is its form on disk, which must not change.
func checkSegment(t *testing.T, h *Hold, format byte, golden string) {
	t.Helper()
	if one := hex.EncodeToString(h.appendPart([]byte{format}, &h.Parts[0], nil, format)); one != golden {
		t.Errorf("format %d: got %s, want %s", format, one, golden)
	}
	b := h.appendPart(h.appendPart([]byte{format}, &h.Parts[0], nil, format), &h.Parts[0], nil, format)
	n := 0
	err := eachPart(segmentKey(9, 3, 1).Name, b, func(p *storedPart) {
		n++
		if p.id != h.ID || fmt.Sprint(p.terms) != fmt.Sprint(h.Terms) || p.part != h.Parts[0] {
			t.Errorf("%+v", p)
		}
	})
	if err != nil || n != 2 {
		t.Fatalf("%d parts, %v", n, err)
	}
	for cut := range b {
		half := 1 + (len(b)-1)/2
		if err := eachPart(segmentKey(9, 3, 1).Name, b[:cut], func(*storedPart) {}); err == nil && cut != half && cut != 1 {
			t.Errorf("%d bytes are a segment", cut)
		}
	}
}

func FuzzDecodeSegment(f *testing.F) {
	h := &Hold{Terms: Terms{Opener: 1, Tenant: "t", Agent: "a", Buckets: []string{"t\x00a\x00\x00"}, Held: Amount{Tokens: 1}}, Parts: []Part{{Node: 1, Version: 1, Booked: Amount{Tokens: 1}}}}
	f.Add(h.appendPart([]byte{segmentFormat}, &h.Parts[0], nil, segmentFormat))
	h.Model, h.Input, h.Cancels = "m", 3, true
	f.Add(h.appendPart([]byte{segmentFormat}, &h.Parts[0], nil, segmentFormat))
	h.MoneyBuckets, h.Held.Money = h.Buckets, 2
	f.Add(h.appendPart([]byte{segmentMoneyFormat}, &h.Parts[0], nil, segmentMoneyFormat))
	addClasses(h)
	f.Add(h.appendPart([]byte{segmentClassFormat}, &h.Parts[0], nil, segmentClassFormat))
	f.Add(h.appendPart([]byte{segmentClassFormat}, &h.Parts[0], &Retry{Key: RetryKey{1}, Answer: []byte("201")}, segmentClassFormat))
	f.Fuzz(func(t *testing.T, b []byte) {
		again := append([]byte{}, b[:min(1, len(b))]...)
		if eachPart(segmentKey(1, 3, 1).Name, b, func(p *storedPart) {
			h := Hold{ID: p.id, Terms: p.terms}
			again = h.appendPart(again, &p.part, p.retry, b[0])
		}) != nil {
			return
		}
		if string(again) != string(b) {
			t.Fatalf("%x is written as %x", b, again)
		}
	})
}

func TestTheFormOfACarriedRetryKeyIsStable(t *testing.T) {
	retry := Retry{Key: RetryKeyOf("default", "hash"), Digest: [16]byte{15: 7}, Answer: []byte("201")}
	const golden = "66a8bbe295b914a9a02177be19e6acd50000000000000000000000000000000703323031"
	if got := hex.EncodeToString(retry.append(nil)); got != golden {
		t.Errorf("got %s, want %s", got, golden)
	}
}
