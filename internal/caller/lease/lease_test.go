package lease

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/internal/platform/task"
)

func TestWhenALeaseIsRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Set
		var seconds []int
		began := time.Now()
		renewals := make(chan int, 1000)
		renew := func(context.Context) (bool, error) {
			renewals <- int(time.Since(began).Seconds())
			if len(renewals) == 2 {
				return true, errors.New("no node answers")
			}
			return len(renewals) < 4, nil
		}
		s.Keep("kept", 100*time.Second, time.Hour, renew)
		s.Keep("settled", 100*time.Second, time.Hour, renew)
		s.End("settled")
		task.Sleep(t.Context(), 2*time.Hour)
		s.Close()
		close(renewals)
		for second := range renewals {
			seconds = append(seconds, second)
		}
		if want := []int{20, 40, 42, 62}; !slices.Equal(seconds, want) {
			t.Errorf("renewed at %v, want %v", seconds, want)
		}
	})
}
