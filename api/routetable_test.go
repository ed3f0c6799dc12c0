package api

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/access"
)

type greeter struct{ calls int }

func (g *greeter) greet(w http.ResponseWriter, _ *http.Request) error {
	g.calls++
	_, err := io.WriteString(w, "hello")
	return err
}

// homeOf passes the requests of an edge node to the handler of a full node.
type homeOf struct {
	http.Handler
	events *[]string
}

func (h homeOf) RoundTrip(r *http.Request) (*http.Response, error) {
	*h.events = append(*h.events, r.Method)
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	response := w.Result()
	response.Request = r
	return response, nil
}

func TestOneRowAndOneMethodMakeARoute(t *testing.T) {
	var g greeter
	table := []route{{http.MethodGet, "/v1/greeting", needs(access.Read), forwarded, g.greet}}

	loaded := make(chan struct{})
	full, err := newServer(Options{Loaded: loaded}.withDefaults(), table)
	if err != nil {
		t.Fatal(err)
	}
	var sent []string
	edge, err := Edge{Transport: homeOf{full, &sent}}.serve(Options{}.withDefaults(), table)
	if err != nil {
		t.Fatal(err)
	}
	get := func(h http.Handler) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/greeting", nil))
		return w
	}

	if w := get(full); w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") == "" || g.calls != 0 {
		t.Errorf("while the node loads: status %d, header %v, %d calls of the method", w.Code, w.Header(), g.calls)
	}
	close(loaded)
	if w := get(full); w.Body.String() != "hello" {
		t.Errorf("the full node answers %d %q", w.Code, w.Body)
	}
	if w := get(edge); w.Body.String() != "hello" || len(sent) != 1 {
		t.Errorf("the edge node answers %d %q after it has forwarded %v", w.Code, w.Body, sent)
	}
}

func TestEdgeNodeFollowsTheRowOfARoute(t *testing.T) {
	for _, c := range []struct {
		served       service
		row, request string // methods
		status       int
		events       []string
	}{
		{forwarded, http.MethodPut, http.MethodPut, http.StatusOK, []string{"PUT"}},
		{forwarded, http.MethodGet, http.MethodHead, http.StatusOK, []string{"HEAD"}},
		{synced, http.MethodGet, http.MethodGet, http.StatusOK, []string{"sync", "GET"}},
		{synced, http.MethodPut, http.MethodPut, http.StatusOK, []string{"sync", "PUT", "sync"}},
		{decidedAtEdge, http.MethodPost, http.MethodPost, http.StatusOK, nil},
		{everywhere, http.MethodGet, http.MethodGet, http.StatusOK, nil},
		{membersOnly | whileLoading, http.MethodPost, http.MethodPost, http.StatusConflict, nil},
		{fullNodesOnly, http.MethodGet, http.MethodGet, http.StatusNotFound, nil},
	} {
		table := []route{{c.row, "/v1/greeting", needs(access.Read), c.served, new(greeter).greet}}
		full, err := newServer(Options{}.withDefaults(), table)
		if err != nil {
			t.Fatal(err)
		}
		var events []string
		role := Edge{Transport: homeOf{full, &events}, Sync: func(context.Context) { events = append(events, "sync") }}
		edge, err := role.serve(Options{}.withDefaults(), table)
		if err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		edge.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), c.request, "/v1/greeting", strings.NewReader("")))
		if w.Code != c.status || !slices.Equal(events, c.events) {
			t.Errorf("%s of a route with %#x: status %d after %v, want %d after %v", c.request, c.served, w.Code, events, c.status, c.events)
		}
	}
}
