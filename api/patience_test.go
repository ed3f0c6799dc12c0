package api_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/api"
)

// patient is a writer that records the write deadlines of its handler.
type patient struct {
	*httptest.ResponseRecorder
	given []time.Duration
}

func (p *patient) SetWriteDeadline(at time.Time) error {
	p.given = append(p.given, time.Until(at))
	return nil
}

// Each part of a streamed response has the configured write timeout.
func TestEachPartOfAStreamHasTheWriteTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const patience = 7 * time.Second
		stopping := make(chan struct{})
		close(stopping) // streams end after their first piece
		d := newDouble()
		d.changes = make(chan api.Change)
		o := api.Options{Public: d, Peer: d, PieceTimeout: patience, Stopping: stopping}
		public, err := api.NewPublic(o)
		if err != nil {
			t.Fatal(err)
		}
		peer, err := api.NewPeer(o)
		if err != nil {
			t.Fatal(err)
		}
		for target, h := range map[string]http.Handler{"/v1/kv?watch=1": public, "/v1/stream/stats": public, "/v1/snapshot": peer, "/v1/digest": peer} {
			w := &patient{ResponseRecorder: httptest.NewRecorder()}
			h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, target, nil))
			if w.Code != http.StatusOK || len(w.given) == 0 {
				t.Errorf("%s: status %d, %d deadlines", target, w.Code, len(w.given))
			}
			for _, given := range w.given {
				if given != patience {
					t.Errorf("%s: a piece has %v", target, given)
				}
			}
		}
	})
}
