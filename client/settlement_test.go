package client

import (
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
)

func refusalOfField(field string) func(*http.Request) (*http.Response, error) {
	problem := `{"status":400,"field":"` + field + `","detail":"` + field + ` is not a known field"}`
	return reply(http.StatusBadRequest, problem, "Content-Type: application/problem+json")
}

func nodeThatGrants(t *testing.T) *fakeNode {
	return (&fakeNode{t: t}).then(reply(http.StatusCreated, `{"id":"h","allowed":true}`))
}

func usageOfTwelve() Settlement {
	usage := &HoldUsage{Model: "m", Tag: "chat"}
	usage.InputTokens = 12
	return Settlement{Usage: usage}
}

func TestARefusedHoldIsNotRepeatedInAnotherForm(t *testing.T) {
	f := (&fakeNode{t: t}).then(refusalOfField("lease"))
	if _, err := f.client(Options{}).Holds.Create(t.Context(), "c", HoldRequest{}); !errors.Is(err, ErrInvalid) {
		t.Errorf("got %v, want the error of the node", err)
	}
}

func TestARefusedSettlementIsUnbilledUntilTheProgramCorrectsIt(t *testing.T) {
	f := nodeThatGrants(t).then(refusalOfField("agent")).then(refusalOfField("usage.tag")).then(reply(http.StatusOK, `{}`))
	c := f.client(Options{})
	if _, err := c.Holds.Create(t.Context(), "c", HoldRequest{}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := c.Holds.SettleWith(t.Context(), "h", usageOfTwelve()); !errors.Is(err, ErrInvalid) || c.Unbilled() != 1 {
			t.Fatalf("got %v, and %d unbilled calls", err, c.Unbilled())
		}
	}
	if _, err := c.Holds.SettleWith(t.Context(), "h", usageOfTwelve()); err != nil || c.Unbilled() != 0 {
		t.Errorf("got %v, and %d unbilled calls", err, c.Unbilled())
	}
}

func TestASettlementThatIsRefusedInTheBackgroundEndsItsHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unreachable := fails(&net.OpError{Op: "dial", Err: errors.New("refused")})
		f := nodeThatGrants(t).then(unreachable).then(unreachable)
		c := f.then(refusalOfField("usage.tag")).then(reply(http.StatusOK, `{}`)).client(Options{MaxRetries: 1})
		if _, err := c.Holds.Create(t.Context(), "c", HoldRequest{}); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Holds.SettleWith(t.Context(), "h", usageOfTwelve()); !errors.Is(err, ErrPending) {
			t.Fatalf("got %v, want a pending settlement", err)
		}
		if err := c.Close(t.Context()); err != nil || c.Unbilled() != 1 || len(f.asked) != 5 {
			t.Fatalf("got %v, %d unbilled calls, and the requests %+v", err, c.Unbilled(), f.asked)
		}
		if end := f.asked[4].body; !strings.Contains(end, `"tokens":12`) || strings.Contains(end, "usage") {
			t.Errorf("the hold is ended with %s", end)
		}
	})
}
