package antientropy

import (
	"bufio"
	"bytes"
	"fmt"
	"reflect"
	"testing"

	"github.com/openclaw/clawd/crdt"
)

// The binary and the JSON form of a message are equivalent: a value decoded from one survives a round trip through the
// other. Fuzzed bytes are tried both raw and with a valid checksum, so that they reach the parser.

// asTheyAreAndSealed are the bytes, and the bytes as the payload of a message.
func asTheyAreAndSealed(version byte, b []byte) [][]byte {
	return [][]byte{b, crdt.Seal(append([]byte{version}, b...), 0)}
}

// equal fails when a message changed on its way. An empty list or map may come
// back as none: as text they are the same.
func equal[T any](t *testing.T, how string, got *T, err error, want *T) {
	t.Helper()
	if err != nil {
		t.Fatalf("%s: %v\n%+v", how, err, want)
	}
	if a, b := fmt.Sprintf("%+v", got), fmt.Sprintf("%+v", want); a != b {
		t.Fatalf("%s:\n%s, want\n%s", how, a, b)
	}
}

func samePage(t *testing.T, p *Page) {
	t.Helper()
	binary, err := DecodePage(p.Append(nil))
	equal(t, "through the binary form", binary, err, p)
	text, err := p.JSON()
	if err != nil {
		t.Fatalf("a page that was read cannot be written: %v", err)
	}
	fromText, err := DecodePageJSON(text)
	equal(t, "through JSON", fromText, err, p)
}

func samePull(t *testing.T, q *Pull) {
	t.Helper()
	binary, err := DecodePull(q.Append(nil))
	equal(t, "through the binary form", binary, err, q)
	text, err := q.JSON()
	if err != nil {
		t.Fatalf("a pull that was read cannot be written: %v", err)
	}
	fromText, err := DecodePullJSON(text)
	equal(t, "through JSON", fromText, err, q)
}

func sameAck(t *testing.T, a *Ack) {
	t.Helper()
	binary, err := DecodeAck(a.Append(nil))
	equal(t, "through the binary form", binary, err, a)
	text, err := a.JSON()
	if err != nil {
		t.Fatalf("an ack that was read cannot be written: %v", err)
	}
	fromText, err := DecodeAckJSON(text)
	equal(t, "through JSON", fromText, err, a)
}

func FuzzDecodePage(f *testing.F) {
	f.Add((&Page{Cluster: "c", From: 1, Run: crdt.Run{Origin: 1, Node: 1}, Complete: true}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, in := range asTheyAreAndSealed(pageVersion, b) {
			if p, err := DecodePage(in); err == nil {
				samePage(t, p)
			}
		}
	})
}

func FuzzPageJSON(f *testing.F) {
	text, err := jsonPage().JSON()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(text)
	f.Add([]byte(`{"entries":[{"kind":"register","space":"k"}]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		if p, err := DecodePageJSON(b); err == nil {
			samePage(t, p)
		}
	})
}

func FuzzPull(f *testing.F) {
	f.Add((&Pull{Run: crdt.Run{Origin: 1, Node: 1}}).Append(nil))
	f.Add([]byte(`{"cluster":"c","run":{"origin":"0000000000000001","node":"0000000000000001"}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, in := range asTheyAreAndSealed(pullVersion, b) {
			if q, err := DecodePull(in); err == nil {
				samePull(t, q)
			}
		}
		if q, err := DecodePullJSON(b); err == nil {
			samePull(t, q)
		}
	})
}

func FuzzAck(f *testing.F) {
	f.Add((&Ack{From: 1, Clock: 2, Durable: crdt.VersionVector{1: 2}}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, in := range asTheyAreAndSealed(ackVersion, b) {
			if a, err := DecodeAck(in); err == nil {
				sameAck(t, a)
			}
		}
		if a, err := DecodeAckJSON(b); err == nil {
			sameAck(t, a)
		}
	})
}

func FuzzDigest(f *testing.F) {
	f.Add((&Digest{From: 3, Vector: crdt.VersionVector{1: 2}, Buckets: []DigestBucket{{Sum: [16]byte{1, 2}, Count: 4}, {}}}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, in := range asTheyAreAndSealed(digestVersion, b) {
			d, err := DecodeDigest(in)
			if err != nil {
				continue
			}
			again, err := DecodeDigest(d.Append(nil))
			equal(t, "through the binary form", again, err, d)
			if _, err := d.JSON(); err != nil {
				t.Fatalf("a digest that was read cannot be written: %v", err)
			}
		}
	})
}

// FuzzFrames: a stream is frames that can be written again, and then an end or an
// error; no frame is longer than what was sent.
func FuzzFrames(f *testing.F) {
	f.Add(AppendFrame(AppendFrame(nil, []byte("one")), nil))
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 0x7f})
	f.Fuzz(func(t *testing.T, b []byte) {
		r := bufio.NewReader(bytes.NewReader(b))
		var again []byte
		for {
			frame, err := ReadFrame(r, nil)
			if err != nil {
				return
			}
			if again = AppendFrame(again, frame); len(again) > len(b) {
				t.Fatalf("frames of %d bytes in a stream of %d", len(again), len(b))
			}
		}
	})
}

// fuzzMessage checks that the sample, and each message that decode accepts, survive the encoding.
func fuzzMessage[M interface{ Append([]byte) []byte }](f *testing.F, sample M, decode func([]byte) (M, error)) {
	seed := sample.Append(nil)
	if got, err := decode(seed); err != nil || !reflect.DeepEqual(got, sample) {
		f.Fatalf("%+v became %+v: %v", sample, got, err)
	}
	f.Add(seed)
	f.Add(seed[1 : len(seed)-4])
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, in := range asTheyAreAndSealed(seed[0], b) {
			if m, err := decode(in); err == nil {
				again, err := decode(m.Append(nil))
				if err != nil || !bytes.Equal(again.Append(nil), m.Append(nil)) {
					t.Fatalf("%+v became %+v: %v", m, again, err)
				}
			}
		}
	})
}

func FuzzHistory(f *testing.F) {
	run := RunHistory{Run: crdt.Run{Origin: 1, Node: 2, Name: "a", Started: 3, SealedAt: 4, Final: 5}, Vector: Vector{6, 7}, Collected: true}
	fuzzMessage(f, &History{From: 2, Restored: true, Runs: []RunHistory{run}, Former: []crdt.NodeID{8}}, DecodeHistory)
}

func FuzzHistoryWithReceipts(f *testing.F) {
	run := RunHistory{Run: crdt.Run{Origin: 1, Node: 2, Started: 3}, Vector: Vector{Seq: 6}, Collected: true, Dropped: 6, Forgotten: true}
	fuzzMessage(f, &History{From: 2, Runs: []RunHistory{run}, WithReceipts: true, Since: 7, Ended: crdt.VersionVector{1: 2}}, DecodeHistory)
}

func FuzzComparison(f *testing.F) {
	fuzzMessage(f, &Comparison{Range{crdt.KindRegister, "k", "ka", "kz"}, []uint64{1, 2}}, DecodeComparison)
}

func FuzzDifferences(f *testing.F) {
	records := []Record{
		{Key: "a", Total: crdt.Total{}.Add(crdt.Delta{Consumed: 5}), Rows: []RunRow{{1, crdt.Row{Birth: 1, Consumed: 5, Seq: 2}}}},
		{Key: "b", Register: &crdt.Register{Value: []byte("v"), Version: 1, Writer: 2, Origin: 3, Seq: 4}},
	}
	fuzzMessage(f, &Differences{Upto: "z", Have: crdt.VersionVector{1: 2}, Sums: []uint64{7}, Records: records}, DecodeDifferences)
}
