package main

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"
)

func TestABusyProcessTakesItsWorkFromTheRequest(t *testing.T) {
	var work atomic.Int64
	h := busy(&work)
	for _, row := range []struct {
		work   string
		status int
		want   time.Duration
	}{
		{"3ms", http.StatusOK, 3 * time.Millisecond},
		{"-1ms", http.StatusBadRequest, 3 * time.Millisecond},
		{"1s", http.StatusBadRequest, 3 * time.Millisecond},
		{"much", http.StatusBadRequest, 3 * time.Millisecond},
		{"0s", http.StatusOK, 0},
	} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/busy?work="+row.work, nil))
		if got := time.Duration(work.Load()); w.Code != row.status || got != row.want {
			t.Errorf("work=%s: %d, then %v", row.work, w.Code, got)
		}
	}
}

func TestBurningIsProcessorTime(t *testing.T) {
	before := used()
	burn(20 * time.Millisecond)
	if got := used() - before; got < 20*time.Millisecond {
		t.Errorf("used %v", got)
	}
}
