package node

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/virtual"
)

// A limit that reaches a fraction in warn_at appears once on the change stream of every node, whichever node answered
// the call.
func TestWarningsAreOnTheChangeStreamOfEveryNode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		b := open(t, peered(t, "b", a))
		waitReady(t, a, b)
		meet(t, a, b)
		policy := map[string]any{"capacity": 100, "window": map[string]any{"unit": "month"}, "warn_at": []float64{0.5, 0.8}}
		if status, _ := call[wire.Policy](t, http.MethodPut, a.HTTPAddr(), "/v1/policies/warned", policy); status != http.StatusOK && status != http.StatusCreated {
			t.Fatalf("the policy: %d", status)
		}
		eventually(t, "b knows the policy", func() bool {
			status, _ := call[wire.Policy](t, http.MethodGet, b.HTTPAddr(), "/v1/policies/warned", nil)
			return status == http.StatusOK
		})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		stream := eventsOf(t, ctx, b, wire.WarningPrefix, "")
		const key = wire.WarningPrefix + "warned/capacity/warned"
		steps := []struct {
			at     *Node
			tokens int64
			warned string // "" = nothing is told
		}{{a, 40, ""}, {a, 15, "0.5"}, {b, 10, ""}, {b, 20, "0.8"}, {a, 5, ""}}
		const path = "/v1/kv/clawd%2Fwarnings%2Fwarned%2Fcapacity%2Fwarned"
		// told counts the events about the warning since its last call.
		told := func(step int) (events int) {
			marker := fmt.Sprint(wire.WarningPrefix, "z", step)
			if _, err := b.service.Store.PutKey(t.Context(), api.Put{Tenant: api.DefaultTenant, Key: marker}); err != nil {
				t.Fatal(err)
			}
			for e := range stream {
				if strings.Contains(e[1], `"`+key+`"`) {
					events++
				}
				if strings.Contains(e[1], `"`+marker+`"`) {
					return events
				}
			}
			t.Fatal("the stream ended")
			return 0
		}
		sum := uint64(0)
		for i, s := range steps {
			if !consume(t, s.at, "warned", s.tokens) {
				t.Fatal("denied")
			}
			sum += uint64(s.tokens)
			for _, n := range []*Node{a, b} {
				eventually(t, n.Name()+" knows of it", func() bool { return consumed(t, n, "warned") == sum }) // looks, and so may warn
			}
			eventually(t, "both nodes have the same warning", func() bool {
				statusAtA, atA := call[json.RawMessage](t, http.MethodGet, a.HTTPAddr(), path, nil)
				statusAtB, atB := call[json.RawMessage](t, http.MethodGet, b.HTTPAddr(), path, nil)
				return statusAtA == statusAtB && (statusAtA == http.StatusNotFound || bytes.Equal(atA, atB))
			})
			// Both nodes warn if the consumption reaches the second one ahead of the warning of the first.
			if events := told(i); s.warned == "" && events != 0 || s.warned != "" && (events < 1 || events > 2) {
				t.Errorf("at %d: the stream has %d events", sum, events)
			}
			var w wire.LimitWarning
			status, text := call[json.RawMessage](t, http.MethodGet, b.HTTPAddr(), path, nil)
			if sum < 50 {
				if status != http.StatusNotFound {
					t.Errorf("at %d: %d %s", sum, status, text)
				}
				continue
			}
			if err := json.Unmarshal(text, &w); err != nil || w.Agent != "warned" || w.ResetsAt == 0 || w.Limit.Policy != "warned" {
				t.Errorf("at %d: %d %s %v", sum, status, text, err)
			}
			if s.warned != "" && w.Limit.Warned.String() != s.warned {
				t.Errorf("at %d: warned at %s, want %s", sum, w.Limit.Warned, s.warned)
			}
		}
	})
}
