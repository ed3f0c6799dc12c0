package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/openclaw/clawd/client"
)

// Each entry is printed once, however many arrive between two requests.
func TestFollowedAuditLogIsComplete(t *testing.T) {
	const newest, page = 25, 10
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		from := uint64(newest)
		if before := r.FormValue("before"); before != "" {
			n, err := strconv.ParseUint(before, 10, 64)
			if err != nil {
				t.Errorf("before=%q", before)
			}
			from = n - 1
		}
		var p client.AuditPage
		for seq := from; seq > 0 && len(p.Entries) < page; seq-- {
			p.Entries = append(p.Entries, client.AuditEntry{Seq: seq})
			p.Next = strconv.FormatUint(seq, 10)
		}
		if p.Next == "1" {
			p.Next = ""
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(p)
	}))
	defer srv.Close()
	cl, err := client.New(srv.URL, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for last := range uint64(newest + 1) {
		fresh, err := (&auditReader{client: cl}).since(t.Context(), auditPosition{last: map[string]client.AuditEntry{"": {Seq: last}}})
		if err != nil || len(fresh) != newest-int(last) {
			t.Fatalf("after %d there are %d, %v", last, len(fresh), err)
		}
		for i, e := range fresh {
			if e.Seq != uint64(newest-i) {
				t.Errorf("after %d: entry %d is %d", last, i, e.Seq)
			}
		}
	}
}

func TestEachNodeHasItsOwnPositionInTheAuditLog(t *testing.T) {
	seen := auditPosition{began: "3", last: map[string]client.AuditEntry{"a": {Seq: 9, At: "5"}}}
	for e, want := range map[client.AuditEntry]bool{
		{Node: "a", Seq: 9, At: "5"}: true, {Node: "a", Seq: 10, At: "5"}: false, {Node: "a", Seq: 1, At: "6"}: false,
		{Node: "b", Seq: 1, At: "2"}: true, {Node: "b", Seq: 2, At: "4"}: false,
	} {
		if seen.includes(e) != want {
			t.Errorf("%+v: want %v", e, want)
		}
	}
}
