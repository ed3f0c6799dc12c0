package client

import (
	"fmt"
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
