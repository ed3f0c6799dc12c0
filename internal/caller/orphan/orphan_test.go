package orphan

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestASearchLastsUntilItIsDoneOrItsKeyIsForgotten(t *testing.T) {
	for name, c := range map[string]struct {
		answer   func(age time.Duration) Result
		attempts int
	}{
		"found at once":  {func(time.Duration) Result { return Done }, 1},
		"never reserved": {func(time.Duration) Result { return Unknown }, 10},
		"after an outage": {func(age time.Duration) Result {
			if age < time.Minute {
				return Unanswered
			}
			return Done
		}, 60},
	} {
		synctest.Test(t, func(t *testing.T) {
			var l List
			var attempts int
			began := time.Now()
			l.Add(func(context.Context) Result {
				attempts++
				return c.answer(time.Since(began))
			})
			<-time.After(time.Hour)
			l.Close(t.Context())
			if attempts != c.attempts {
				t.Errorf("%s: %d attempts, expected %d", name, attempts, c.attempts)
			}
		})
	}
}

func TestClosingMakesALastAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l List
		var attempts int
		l.Add(func(context.Context) Result {
			attempts++
			return Unknown
		})
		l.Close(t.Context())
		<-time.After(time.Hour)
		if attempts != 1 {
			t.Errorf("%d attempts, expected 1", attempts)
		}
	})
}
