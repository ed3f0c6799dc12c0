package antientropy

import (
	"bytes"
	"errors"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/openclaw/clawd/crdt"
)

func framedPage(run crdt.Origin, clock crdt.HLC) []byte {
	p := Page{Cluster: "test", From: 1, Clock: clock, Run: crdt.Run{Origin: run, Node: 1, Name: "node-with-a-name"}, Session: 7, Complete: true}
	return AppendFrame(nil, p.Append(nil))
}

func TestAStreamOmitsWhatPagesRepeat(t *testing.T) {
	var sender, receiver Stream
	for i, c := range []struct {
		frames []byte
		saves  bool
	}{
		{framedPage(5, 100), false},
		{framedPage(5, 101), true},
		{framedPage(6, 102), false},
		{append(framedPage(6, 103), framedPage(5, 104)...), true},
	} {
		short, err := sender.Shorten(nil, c.frames)
		if err != nil || (len(short) <= len(c.frames)-40) != c.saves {
			t.Errorf("message %d: %d of %d bytes, %v", i, len(short), len(c.frames), err)
		}
		if whole, err := receiver.Expand(nil, short, MaxFrame); err != nil || !bytes.Equal(whole, c.frames) {
			t.Errorf("message %d: expanded to %x, want %x; %v", i, whole, c.frames, err)
		}
	}
	short, _ := sender.Shorten(nil, bytes.Repeat(framedPage(5, 105), 100))
	if _, err := receiver.Expand(nil, short, len(short)); !errors.Is(err, ErrMalformed) {
		t.Errorf("pages that expand beyond the limit: %v", err)
	}
}

func TestAStreamSendsTheNumbersOfAPageAsDifferences(t *testing.T) {
	var sender, receiver Stream
	p := Page{Cluster: "test", From: 1, Clock: 1 << 60, Run: crdt.Run{Origin: 5, Node: 1}, Session: 1 << 63, Upto: 1 << 40, Stable: 1 << 41}
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 1000 {
		if i < 10 {
			p.Clock, p.Session, p.Stable = p.Clock+100<<16, p.Session+1, p.Stable+10
			p.FromSeq, p.AfterSeq, p.Upto = p.Upto, p.Upto, p.Upto+3
		} else { // the numbers also fall and wrap around
			p.Clock, p.Session, p.Stable = crdt.HLC(random.Uint64()), random.Uint64(), int64(random.Uint64())
			p.FromSeq, p.AfterSeq, p.Upto, p.Complete = random.Uint64(), random.Uint64N(300), random.Uint64(), i%3 == 0
		}
		frames := AppendFrame(nil, p.Append(nil))
		short, err := sender.Shorten(nil, frames)
		if err != nil || i > 1 && i < 10 && len(short) != 17 {
			t.Fatalf("page %d has %d bytes, want 17; %v", i, len(short), err)
		}
		if whole, err := receiver.Expand(nil, short, MaxFrame); err != nil || !bytes.Equal(whole, frames) {
			t.Fatalf("page %d: expanded to %x, want %x; %v", i, whole, frames, err)
		}
	}
}

func TestAStreamAcknowledgesOnlyChanges(t *testing.T) {
	var sender, receiver Stream
	for i, c := range []struct {
		durable crdt.VersionVector
		entries int
	}{
		{crdt.VersionVector{1: 5, 2: 7, 3: 1}, 3},
		{crdt.VersionVector{1: 5, 2: 7, 3: 1}, 0},
		{crdt.VersionVector{1: 6, 2: 7, 3: 1, 4: 2}, 2},
		{crdt.VersionVector{1: 6, 2: 7, 4: 2}, 3}, // a run is no longer acknowledged
	} {
		sent := Ack{From: 1, Durable: maps.Clone(c.durable)}
		whole := sender.ShortenAck(&sent)
		got, err := DecodeAck(sent.Append(nil))
		if err != nil || len(got.Durable) != c.entries {
			t.Fatalf("acknowledgement %d: %v, %v; want %d entries", i, got, err, c.entries)
		}
		if receiver.ExpandAck(got, whole); !maps.Equal(got.Durable, c.durable) {
			t.Errorf("acknowledgement %d: %v, want %v", i, got.Durable, c.durable)
		}
	}
}

func FuzzStreamExpand(f *testing.F) {
	var sender Stream
	short, _ := sender.Shorten(nil, append(framedPage(5, 100), framedPage(5, 101)...))
	f.Add(short)
	f.Fuzz(func(t *testing.T, frames []byte) {
		const limit = 1 << 10
		if whole, err := new(Stream).Expand(nil, frames, limit); err == nil && len(whole) > limit+len(frames) {
			t.Errorf("%d bytes expand to %d", len(frames), len(whole))
		}
	})
}
