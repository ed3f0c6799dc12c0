package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"sync"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/catalog"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/virtual"
)

// Nodes that need an included price at the same time publish one version of it, and bill the same.
func TestNodesPublishTheSameIncludedPrice(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		closing := map[string]any{"days": 1, "included_prices": true}
		if status, p := call[wire.Problem](t, http.MethodPut, nodes[0].HTTPAddr(), "/v1/usage/closing", closing); status != http.StatusOK {
			t.Fatalf("%d %+v", status, p)
		}
		for _, n := range nodes {
			eventually(t, "the setting arrives", func() bool {
				_, got := call[map[string]any](t, http.MethodGet, n.HTTPAddr(), "/v1/usage/closing", nil)
				return got["included_prices"] == true
			})
		}
		var calls sync.WaitGroup
		for i, n := range nodes {
			calls.Go(func() {
				const event = `{"event_id":"e%d","agent":"a","model":"gpt-4o-mini-20990101","input_tokens":1000000,"service_tier":"batch"}`
				status, res := call[wire.UsageResult](t, http.MethodPost, n.HTTPAddr(), "/v1/usage", json.RawMessage(fmt.Sprintf(event, i)))
				if res.Total == nil {
					t.Errorf("%s: %d %+v", n.Name(), status, res)
				}
			})
		}
		calls.Wait()
		want := rating.NewBook(rating.NewBook(nil).Tariff(catalog.Included, rating.ModelNames{Requested: "gpt-4o-mini"}, 0).Unpublished())
		batch, _ := want.Of("gpt-4o-mini#batch", 0)
		for _, n := range nodes {
			eventually(t, n.Name()+" has the prices of the table and the usage of all nodes", func() bool {
				_, list := call[wire.PriceList](t, http.MethodGet, n.HTTPAddr(), "/v1/prices", nil)
				_, s := call[wire.Statement](t, http.MethodGet, n.HTTPAddr(), "/v1/agents/a/usage", nil)
				return reflect.DeepEqual(list.Prices, want.Prices()) && s.Total > 0 && s.Total == 3*batch.InputPerMillion
			})
		}
	})
}
