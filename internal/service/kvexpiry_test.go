package service

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/api"
)

func TestExpiredKeysAreNotFound(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		short := put("k", "v")
		short.TTL = time.Minute
		must(s.Store.PutKey(t.Context(), short))
		<-time.After(time.Minute - time.Millisecond)
		must(s.Store.GetKey(t.Context(), api.DefaultTenant, "k"))
		<-time.After(time.Millisecond)
		if _, err := s.Store.GetKey(t.Context(), api.DefaultTenant, "k"); !errors.Is(err, api.ErrNotFound) {
			t.Errorf("after its time: %v", err)
		}
	})
}
