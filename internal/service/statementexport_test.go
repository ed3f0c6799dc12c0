package service

import (
	"encoding/csv"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/service/statements"
	"github.com/openclaw/clawd/rating"
)

func TestAnExportIsCompleteUnlessTheCallerAsksForAPage(t *testing.T) {
	u := newRestUser(t)
	u.send(201, "PUT prices/m", `{"currency":"USD","per_request":"1"}`)
	bill := func(from, to int) {
		var events []rating.Event
		for i := from; i < to; i++ {
			events = append(events, rating.Event{EventID: fmt.Sprint(i), Agent: fmt.Sprintf("c:%05d", i), Model: "m", Usage: rating.Usage{Requests: 1}})
		}
		must(0, u.service.RecordUsage(t.Context(), api.DefaultTenant, events, make([]api.UsageOutcome, len(events))))
	}
	export := func(query string, want int, wantLink bool) {
		t.Helper()
		request, response := httptest.NewRequest(http.MethodGet, "http://localhost/v1/usage"+query, nil), httptest.NewRecorder()
		request.Header.Set("Accept", "text/csv")
		u.routes.ServeHTTP(response, request)
		rows := must(csv.NewReader(response.Body).ReadAll())
		hasLink := response.Header().Get("Link") != ""
		if len(rows) != 1+want || rows[want][0] != fmt.Sprintf("c:%05d", want-1) || hasLink != wantLink {
			t.Errorf("%q has %d rows, and a link: %v", query, len(rows), hasLink)
		}
	}
	bill(0, 2500)
	export("", 2500, false)
	export("?limit=1000", 1000, true)
	if _, s := call[wire.TenantStatement](u, http.MethodGet, "/v1/usage", nil); len(s.Items) != 2500 || s.Total != 2500*rating.Unit || s.Next != "" {
		t.Errorf("%d items for %v, then %q", len(s.Items), s.Total, s.Next)
	}
	bill(2500, statements.MaxPageItems+7)
	export("?group_by=agent,team", statements.MaxPageItems+7, false)
}
