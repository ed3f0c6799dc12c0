package envoy

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/openclaw/clawd/api"
)

func TestTooManyDescriptorsAreRefusedBeforeAnyIsRead(t *testing.T) {
	var e encoder
	e.text(1, "edge")
	for range maxDescriptors + 1 {
		e.message(2, func() {})
	}
	items, err := new(parser).request(e.b, nil)
	if err == nil || !strings.Contains(err.Error(), "more than 256") || cap(items) > 0 {
		t.Errorf("the parser made room for %d descriptors, and returned %v", cap(items), err)
	}
}

// What the parser accepts is protobuf, and has names and amounts that the limiter accepts.
func FuzzRequest(f *testing.F) {
	for _, key := range []string{
		"user", "clawd.hold", "clawd.settle", "clawd.ttl", "clawd.session", "clawd.charge", "clawd.model", "clawd.max_tokens",
	} {
		var e encoder
		e.text(1, "edge")
		e.message(2, func() {
			e.message(1, func() { e.text(1, key); e.text(2, "12") })
			e.message(2, func() { e.number(1, 5); e.number(2, minute); e.message(3, func() { e.number(1, 2) }) })
			e.message(3, func() { e.number(1, 1<<62) })
		})
		e.number(3, 7)
		f.Add(e.b)
	}
	f.Fuzz(func(t *testing.T, message []byte) {
		items, err := new(parser).request(message, nil)
		if err != nil {
			return
		}
		if err := proto.Unmarshal(message, new(emptypb.Empty)); err != nil {
			t.Fatal(err)
		}
		for _, it := range items {
			if err := api.CheckAgent("agent", it.agent[:min(len(it.agent), api.MaxNameBytes)]); err != nil {
				t.Fatal(err)
			}
			if it.hits > api.MaxTokens || it.limit.seconds < 0 || it.ttl <= 0 || it.session != "" && api.CheckSession("", it.session) != nil {
				t.Fatalf("%+v", it)
			}
		}
	})
}
