package sidecar_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/sidecar"
)

const assume = `,"unknown_cost":"assume"`

func TestAnAssumedPriceGivesWayToTheRealOne(t *testing.T) {
	t.Parallel()
	c := newCapped(t, 1, false, sidecar.Settings{}, dollars("50", assume))
	call := client.ModelCall{Model: "claude-opus-99", Provider: "anthropic", InputTokens: 1_000_000, MaxOutputTokens: 1}
	d := c.hold(client.HoldRequest{Call: &call})
	if !d.Allowed || !strings.HasPrefix(d.Call.PricedLike, "claude-opus-") {
		t.Fatalf("got %+v %s", d.Call, d.Detail)
	}
	usage := &client.HoldUsage{Model: call.Model, Usage: rating.Usage{InputTokens: 1_000_000}}
	must(c.cl.Holds.SettleWith(t.Context(), d.ID, client.Settlement{Usage: usage, Provider: "anthropic"}))
	bill := must(c.cl.Usage.Statement(t.Context(), "default", client.StatementOptions{}))
	if !rating.HasAssumedPrice(bill.Items[0].Model) || bill.Total < 2*rating.Unit {
		t.Fatalf("the bill is %+v", bill)
	}
	must(c.cl.Prices.Put(t.Context(), client.Price{Model: call.Model, Currency: "USD", InputPerMillion: rating.Unit}))
	var left client.Money
	if !eventually(func() bool {
		bill = must(c.cl.Usage.Statement(t.Context(), "default", client.StatementOptions{}))
		left = client.Money(must(c.cl.Agents.Get(t.Context(), "default")).Limits[0].Remaining)
		return bill.Total == rating.Unit && left == 49*rating.Unit
	}) {
		t.Errorf("the bill is %v, and the budget has %v left", bill.Total, left)
	}
}

func TestALongChatIsBoundedByItsPreviousCall(t *testing.T) {
	inBoth(t, setup{}, func(_ *testing.T, w *world) {
		w.capAt(27, "strict") // a token costs a thousandth, so that 20,000 bytes fit only twice
		w.answerWith(func(out http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(out, `{"usage":{"prompt_tokens":4000,"completion_tokens":1}}`)
		})
		chatOf := func(word string, n int) string {
			return `{"model":"m","max_tokens":10,"messages":[{"content":"` + strings.Repeat(word, n) + `"}]}`
		}
		for i := range 5 {
			w.send(http.StatusOK, http.MethodPost, completions, chatOf("word ", 4000+i))
			if i == 2 {
				w.send(http.StatusPaymentRequired, http.MethodPost, completions, chatOf("else ", 4000))
			}
		}
	})
}
