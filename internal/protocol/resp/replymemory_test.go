package resp

import (
	"context"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
)

// largeValues has a value of 1 MiB under every key, and counts its commits.
type largeValues struct {
	Store
	api.Transaction
	commits int
}

func (s *largeValues) Transact(_ string, fn func(api.Transaction) error) (api.Commit, error) {
	err := fn(s)
	if err == nil {
		s.commits++
	}
	return 0, err
}

func (*largeValues) Increment(string, int64) (int64, error) { return 1, nil }

func (*largeValues) Get(string) (api.Record, bool, error) {
	return api.Record{Value: make([]byte, 1<<20)}, true, nil
}

func (*largeValues) GetKey(context.Context, string, string) (api.Record, error) {
	return api.Record{Value: make([]byte, 1<<20)}, nil
}

func TestACommandWithoutMemoryForItsReplyHasNoEffect(t *testing.T) {
	const memory = 1 << 20
	gateway, err := api.NewGateway("redis", api.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, commands := range []string{"GET a\n", "MGET a\n", "MGET a b\n", "MULTI\nINCR n\nGET a\nEXEC\n"} {
		store := &largeValues{}
		s := &Server{Options: Options{Gateway: gateway, Store: store}, ctx: t.Context(), replies: access.NewShares(memory)}
		unread := func(commands string) *conn {
			c := &conn{server: s, known: true}
			c.enter = c.enterTransaction
			for line := range strings.Lines(commands) {
				c.answerFirst([]byte(line))
			}
			return c
		}
		first := unread("GET a\n")
		second := unread(commands)
		if !strings.Contains(string(second.out.b), "-TRYAGAIN") || cap(second.out.b) > freeReplyBytes || store.commits > 0 {
			t.Errorf("%q: got %.80q in a buffer of %d bytes, and %d commits", commands, second.out.b, cap(second.out.b), store.commits)
		}
		first.release()
		if third := unread("GET a\n"); len(third.out.b) < 1<<20 {
			t.Errorf("after the first client has gone, the reply is %q", third.out.b)
		}
	}
}
