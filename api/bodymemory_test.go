package api

import (
	"bytes"
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"github.com/openclaw/clawd/internal/access"
)

func TestHoldingsAreBoundedAndATenantHasHalf(t *testing.T) {
	h := newMemoryBudget(100)
	a, b := new(access.Tenant), new(access.Tenant)
	for i, c := range []struct {
		tenant *access.Tenant
		n      int64
		want   bool
	}{{a, 50, true}, {a, 1, false}, {b, 40, true}, {b, 11, false}, {nil, 11, false}, {nil, 10, true}, {b, 1, false}} {
		if got := h.take(c.tenant, c.n); got != c.want {
			t.Errorf("step %d: %d bytes: %v, want %v", i, c.n, got, c.want)
		}
	}
	h.give(a, 50)
	h.give(b, 40)
	h.give(nil, 10)
	if h.all != 0 || len(h.tenants) != 0 {
		t.Errorf("left: %d, %v", h.all, h.tenants)
	}
}

func TestARequestThatWaitsForMemoryGetsItOrGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newMemoryBudget(10)
		h.take(nil, 8)
		got := make(chan bool)
		go func() { got <- h.wait(context.Background(), nil, 5) }()
		synctest.Wait()
		h.give(nil, 2)
		synctest.Wait()
		h.give(nil, 6)
		if !<-got {
			t.Error("gave up although there was room")
		}
		if h.wait(context.Background(), nil, 6) { // virtual time passes
			t.Error("took what was not there")
		}
	})
}

// A body above the memory limit is rejected while it arrives. The response releases all memory.
func TestALargeBodyIsHeldAndGivenBack(t *testing.T) {
	for _, c := range []struct {
		max  int64
		want int
	}{{256 << 10, http.StatusOK}, {100 << 10, http.StatusServiceUnavailable}} {
		s := &server{Options: Options{}.withDefaults(), memory: newMemoryBudget(c.max)}
		var err error
		if s.metrics, err = newMetrics(s.Registerer); err != nil {
			t.Fatal(err)
		}
		h := s.wrap(route{method: http.MethodPost, template: "/x", handle: func(w http.ResponseWriter, r *http.Request) error {
			var body any
			if err := readJSON(w, r, maxBatchBody, &body, false); err != nil {
				return err
			}
			writeJSON(w, http.StatusOK, body)
			return nil
		}})
		rec := httptest.NewRecorder()
		h.ServeHTTP(rec, httptest.NewRequest(http.MethodPost, "/x", strings.NewReader(`"`+strings.Repeat("x", 150<<10)+`"`)))
		if rec.Code != c.want || s.memory.all != 0 {
			t.Errorf("of %d: %d %.80s, %d still held", c.max, rec.Code, rec.Body, s.memory.all)
		}
	}
}

// The response to a write is always sent, whatever memory it needs. The response to a read may be rejected.
func TestOnlyResponsesToReadsAreRejectedForMemory(t *testing.T) {
	for _, c := range []struct {
		method string
		want   int
	}{{http.MethodGet, http.StatusServiceUnavailable}, {http.MethodPost, http.StatusOK}} {
		s := &server{Options: Options{}.withDefaults(), memory: newMemoryBudget(64 << 10)}
		var err error
		if s.metrics, err = newMetrics(s.Registerer); err != nil {
			t.Fatal(err)
		}
		h := s.wrap(route{method: c.method, template: "/x", handle: func(w http.ResponseWriter, _ *http.Request) error {
			writeJSON(w, http.StatusOK, strings.Repeat("x", 100<<10))
			return nil
		}})
		rec := httptest.NewRecorder()
		h.ServeHTTP(rec, httptest.NewRequest(c.method, "/x", nil))
		if rec.Code != c.want || s.memory.all != 0 {
			t.Errorf("%s: %d %.80s, %d still held", c.method, rec.Code, rec.Body, s.memory.all)
		}
	}
}

func TestABodyCountsWithTheSizeOfItsBuffer(t *testing.T) {
	for _, length := range []int{1, 512, 513, freeBytes, 1<<20 + 1, MaxPeerBody} {
		text := strings.Repeat("1234567", length/7+1)[:length]
		for _, announced := range []int{length, -1} {
			r := httptest.NewRequest(http.MethodPost, "/", iotest.HalfReader(strings.NewReader(text)))
			r.ContentLength = int64(announced)
			w := &recorder{ResponseWriter: httptest.NewRecorder(), memory: newMemoryBudget(MaxPeerBody)}
			var buf bytes.Buffer
			if err := readBytes(w, r, MaxPeerBody, &buf); err != nil || buf.String() != text {
				t.Fatalf("got %d of %d bytes, %v", buf.Len(), length, err)
			}
			if int(w.held) != max(buf.Cap()-freeBytes, 0) || announced > 0 && buf.Cap() > length+1 {
				t.Errorf("%d bytes, announced as %d, have a buffer of %d that counts as %d", length, announced, buf.Cap(), w.held)
			}
		}
	}
}

func TestAPeekedBodyIsCountedAndNotCopied(t *testing.T) {
	r := httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(make([]byte, 1<<20)))
	peeked, err := PeekPeerBody(httptest.NewRecorder(), r)
	if err != nil {
		t.Fatal(err)
	}
	w := &recorder{ResponseWriter: httptest.NewRecorder(), memory: newMemoryBudget(MaxPeerBody)}
	var buf bytes.Buffer
	if err := readBytes(w, r, MaxPeerBody, &buf); err != nil || buf.Len() != 1<<20 {
		t.Fatalf("got %d bytes, %v", buf.Len(), err)
	}
	if &buf.Bytes()[0] != &peeked[0] {
		t.Error("the body was copied")
	}
	if w.held < 1<<20-freeBytes {
		t.Errorf("the body counts as %d bytes", w.held)
	}
}
