package resp

import (
	"context"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/test/accesstest"
)

// failingDisk accepts increments, and never stores them.
type failingDisk struct {
	Store
	api.Transaction
}

func (d failingDisk) Transact(_ string, fn func(api.Transaction) error) (api.Commit, error) {
	return 1, fn(d)
}
func (failingDisk) Increment(string, int64) (int64, error)        { return 1, nil }
func (failingDisk) AwaitCommit(context.Context, api.Commit) error { return api.ErrUnavailable }

func TestAWriteThatMissesTheDiskIsNotAcknowledged(t *testing.T) {
	gateway, err := api.NewGateway("redis", api.Options{})
	if err != nil {
		t.Fatal(err)
	}
	c := &conn{server: &Server{Options: Options{Gateway: gateway, Store: failingDisk{}}, ctx: t.Context()}, known: true}
	c.enter = c.enterTransaction
	c.in = []byte("ECHO a\nINCR n\nECHO b\nMULTI\nINCR n\nEXEC\nECHO c\n")
	c.n = len(c.in)
	c.answer()
	// The increments stay in memory, so a client that repeated them would count twice.
	failure := "-UNKNOWN outcome unknown: the command may have taken effect, in whole or in part: unavailable\r\n"
	if want := "$1\r\na\r\n" + failure + "$1\r\nb\r\n+OK\r\n+QUEUED\r\n" + failure + "$1\r\nc\r\n"; string(c.out.b) != want {
		t.Errorf("got %q, want %q", c.out.b, want)
	}
}

func TestACommandThatExceedsATransactionNeedsATurn(t *testing.T) {
	accesstest.ExpectTurn(t, func(ctx context.Context, caller *access.Caller) {
		c := &conn{server: &Server{ctx: ctx}, caller: caller}
		if err := c.performKeyByKey(&command{do: doUnwatch}, nil, nil); err != nil {
			t.Error(err)
		}
	})
}
