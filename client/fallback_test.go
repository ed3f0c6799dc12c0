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

func TestACallWithoutRoomForItsDebtIsRefused(t *testing.T) {
	c := (&fakeNode{t: t}).client(Options{})
	o := newOutage(c, &MiddlewareOptions{OnUnavailable: Allow})
	passes := func(i int) bool {
		d, _ := o.decide(debtor{agent: fmt.Sprint("agent-", i)}, fallback.Amounts{Tokens: 1}, time.Now())
		return d.Allowed
	}
	for i := range fallback.MaxAgents + 2 {
		if hasRoom := i < fallback.MaxAgents; passes(i) != hasRoom {
			t.Fatalf("the call of agent %d passes: %v", i, !hasRoom)
		}
	}
	if !passes(0) {
		t.Error("an agent with a debt is refused")
	}
}
