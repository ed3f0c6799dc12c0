package peering

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
)

func TestOnlyCallsTravelCompressed(t *testing.T) {
	bucket, usage := crdt.Entry{Kind: crdt.KindBucket}, crdt.Entry{Kind: crdt.KindUsage}
	register := func(space byte) crdt.Entry { return crdt.Entry{Kind: crdt.KindRegister, Key: string(space)} }
	for name, c := range map[string]struct {
		flushes []crdt.Entry
		want    bool
	}{
		"a call":                 {[]crdt.Entry{bucket, register(crdt.SpaceOnce), register(crdt.SpaceHold), usage}, true},
		"buckets":                {[]crdt.Entry{bucket}, false},
		"a call, then a value":   {[]crdt.Entry{usage, register(crdt.SpaceKV)}, false},
		"an API key, then calls": {[]crdt.Entry{register(crdt.SpaceAPIKey), usage}, false},
	} {
		o := &outbox{queue: make(chan push, len(c.flushes))}
		for _, e := range c.flushes {
			o.offer(push{content: contentOf([]*antientropy.Page{{Entries: []crdt.Entry{e}}})})
		}
		all := o.gather(<-o.queue, OutboxBody)
		if got := all.isCompressible(); got != c.want {
			t.Errorf("%s: compressed: %v, want %v", name, got, c.want)
		}
	}
}

func FuzzCompressedPush(f *testing.F) {
	f.Add(bytes.Repeat([]byte("customer:42"), 100))
	f.Add(binary.AppendUvarint([]byte{0}, api.MaxPeerBody+1))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, pages []byte) {
		var conn recording
		sender := newStream(&conn, nil, nil, false, "")
		sender.message = append([]byte{flagCompressed}, pages...)
		errWrite := errors.Join(sender.compress(), sender.write())
		receiver := newStream(nil, bufio.NewReader(bytes.NewReader(conn.writes[0])), nil, true, "")
		_, block, errRead := receiver.read()
		got, err := receiver.decompress(block)
		if err := errors.Join(errWrite, errRead, err); err != nil || !bytes.Equal(got, pages) {
			t.Errorf("%q arrives as %q, %v", pages, got, err)
		}
		if len(block) != len(pages)-sender.saved {
			t.Errorf("%d bytes became %d, but %d count as saved", len(pages), len(block), sender.saved)
		}
		if got, err := receiver.decompress(pages); len(got) > api.MaxPeerBody || err != nil && !errors.Is(err, antientropy.ErrMalformed) {
			t.Errorf("the block %q gives %d bytes and the error %v", pages, len(got), err)
		}
	})
}
