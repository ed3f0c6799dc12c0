package client

import (
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/caller/fallback"
)

func TestTheDebtOfAnOutageIsPaidInItsSession(t *testing.T) {
	f := &fakeNode{t: t}
	c := f.then(reply(http.StatusOK, `{"allowed":true}`)).client(Options{})
	o := newOutage(c, &MiddlewareOptions{OnUnavailable: Allow})
	o.decide(debtor{"c", "u1"}, fallback.Amounts{Tokens: 3}, time.Now())
	o.learn("c", &timedDecision{}, time.Now())
	if err := c.Close(t.Context()); err != nil || len(f.asked) != 1 || !strings.Contains(f.asked[0].body, `"session":"u1"`) {
		t.Errorf("the node has got %+v: %v", f.asked, err)
	}
}

func TestADebtIsPaidInPartsIfANodeIgnoresItsAge(t *testing.T) {
	f := &fakeNode{t: t}
	denied, allowed := reply(http.StatusOK, `{"allowed":false}`), reply(http.StatusOK, `{"allowed":true}`)
	c := f.then(denied).then(denied).then(allowed).then(allowed).client(Options{})
	o := newOutage(c, &MiddlewareOptions{OnUnavailable: Allow})
	for range 8 {
		o.decide(debtor{agent: "c"}, fallback.Amounts{Tokens: 1}, time.Now())
	}
	o.learn("c", &timedDecision{}, time.Now())
	if err := c.Close(t.Context()); err != nil || len(f.asked) != 4 {
		t.Fatalf("the node has got %+v: %v", f.asked, err)
	}
	for i, part := range []struct{ tokens, requests int }{{8, 8}, {8, 0}, {4, 0}, {4, 0}} {
		want := fmt.Sprintf(`"tokens":%d,"amounts":{"requests":%d}`, part.tokens, part.requests)
		if !strings.Contains(f.asked[i].body, want) {
			t.Errorf("attempt %d is %s, want %s", i, f.asked[i].body, want)
		}
	}
}

// captureLog collects the lines of the default logger until the test ends.
func captureLog(t *testing.T) *strings.Builder {
	t.Helper()
	log := new(strings.Builder)
	usual := slog.Default()
	t.Cleanup(func() { slog.SetDefault(usual) })
	slog.SetDefault(slog.New(slog.NewTextHandler(log, nil)))
	return log
}

func TestADebtThatANodeRefusesIsLogged(t *testing.T) {
	log := captureLog(t)
	f := &fakeNode{t: t}
	refused := reply(http.StatusBadRequest, `{"field":"checks[0].agent"}`)
	c := f.then(refused).then(refused).then(refused).client(Options{})
	o := newOutage(c, &MiddlewareOptions{OnUnavailable: Allow})
	o.decide(debtor{agent: "c"}, fallback.Amounts{Tokens: 3}, time.Now())
	if err := c.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if strings.Count(log.String(), "agent=c tokens=3") != 1 {
		t.Errorf("the log does not name the 3 tokens once:\n%s", log)
	}
}

func TestCallsWithoutRoomForTheirDebtAreLogged(t *testing.T) {
	log := captureLog(t)
	c := (&fakeNode{t: t}).client(Options{})
	o := newOutage(c, &MiddlewareOptions{OnUnavailable: Allow})
	agents := make([]debtor, fallback.MaxAgents+2)
	for i := range agents {
		agents[i].agent = fmt.Sprint("agent-", i)
		o.decide(agents[i], fallback.Amounts{Tokens: 1}, time.Now())
	}
	// Events of usage replace the debts that had room, so the node gets no report.
	for _, who := range agents[:fallback.MaxAgents] {
		o.replaceEstimate(who, 1, &HoldUsage{}, time.Now())
	}
	if err := c.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if strings.Count(log.String(), "calls=2\n") != 1 {
		t.Errorf("the log does not name the 2 calls once:\n%s", log)
	}
}
