package api

import (
	"errors"
	"net/http"
	"time"
)

// maxDelayed bounds the refusals that are held back: each request takes some memory for as long, and one connection may have a
// hundred of them. Beyond the bound, refusals are sent at once.
const maxDelayed = 4096

// await holds a refusal back for its back-pressure delay. It waits before the response and not after it, so that callers who share
// the connection, behind a proxy, do not wait as well.
func (s *server) await(rec *recorder, r *http.Request, err error) {
	var quota *QuotaError
	if !errors.As(err, &quota) || quota.Delay == 0 || rec.status != 0 {
		return
	}
	defer s.waiting.Add(-1)
	if s.waiting.Add(1) > maxDelayed {
		return
	}
	rec.stream = true
	timer := time.NewTimer(quota.Delay)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-r.Context().Done():
	case <-s.Stopping:
	}
}

// AwaitBackPressure waits for the delay that a QuotaError demands, or until cancelled is closed. Any other error has none.
func AwaitBackPressure(err error, cancelled <-chan struct{}) {
	if quota, ok := errors.AsType[*QuotaError](err); ok && quota.Delay > 0 {
		select {
		case <-time.After(quota.Delay):
		case <-cancelled:
		}
	}
}
