package terms

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/catalog"
	"github.com/openclaw/clawd/rating"
)

func TestPricesAreOldAMonthAfterTheirLastUpdate(t *testing.T) {
	day := func(n int) time.Time { return catalog.Included.Date().AddDate(0, 0, n) }
	for _, tc := range []struct {
		source      string
		from, today int
		isOld       bool
	}{{"litellm", 0, 27, false}, {"litellm", 0, 32, true}, {"litellm", 30, 40, false}, {"litellm", 30, 70, true}, {"", 0, 70, false}} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			price := client.Price{Model: "m", Currency: "USD", Source: tc.source, EffectiveFrom: rating.UnixMS(day(tc.from).UnixMilli())}
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(client.PriceList{Prices: []client.Price{price}})
		}))
		t.Cleanup(node.Close)
		cl, err := client.New(node.URL, client.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if got := OldPrices(t.Context(), cl, day(tc.today)); (got != "") != tc.isOld {
			t.Errorf("%+v: the warning is %q", tc, got)
		}
	}
}
