package translate

import (
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// UnlessZero formats an amount, and leaves 0 out.
func UnlessZero(u ratelimit.Unit, n int64) string {
	if n == 0 {
		return ""
	}
	return u.Decimal(n)
}

// forecastHorizon is how far ahead the end of a prepaid balance is forecast.
const forecastHorizon = 366 * 24 * time.Hour

// ExhaustedAt forecasts when a budget is exhausted. It is 0 for other limits, and if the budget lasts until its period ends.
func ExhaustedAt(l *ratelimit.LimitState) wire.Time {
	if l.Rule.Budget == nil || l.Rule.PerRun() || l.Earlier.At == 0 || l.Left <= 0 {
		return 0
	}
	end := min(l.Rule.Budget.Period(l.Reading.At).End, l.Reading.At+forecastHorizon.Milliseconds())
	at, _ := ratelimit.Forecast(l.Earlier, l.Reading, l.Reading.Spent+l.Held+l.Left, end)
	return wire.Time(at)
}

// LimitState is the state of a limit with all that views of agents and warnings have.
func LimitState(l *ratelimit.LimitState) wire.LimitState {
	out := api.LimitStates([]ratelimit.LimitState{*l})[0]
	out.ExhaustedAt, out.Period, out.ToppedUp, out.Models = ExhaustedAt(l), Period(l.Rule), UnlessZero(l.Rule.Unit, l.ToppedUp),
		l.Rule.Models
	return out
}
