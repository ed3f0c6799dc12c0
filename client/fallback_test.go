package client

import (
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
