package api

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// Only batches and usage events read wire.HeaderUsageAge. The routes by which a gateway asks for a
// decision must never read it: a gateway passes on the headers of its callers, and a report is never
// denied. A program with an API key gains nothing by a false age, since it could as well report
// nothing.

// oldestUsage bounds an age, in ms. It is ten years.
const oldestUsage = 10 * 366 * 24 * 3_600_000

// usageAgeOf returns the value of the header, whose list may have several lines.
func usageAgeOf(h http.Header) string { return strings.Join(h[wire.HeaderUsageAge], ",") }

// parseUsageAges reads the ages of n checks or events.
func parseUsageAges(value string, n int) ([]ratelimit.Age, error) {
	if stated := strings.Count(value, ",") + 1; stated != n {
		return nil, Invalid(wire.HeaderUsageAge, "has %d ages for %d checks or events: state one for each", stated, n)
	}
	ages := make([]ratelimit.Age, 0, n)
	for item := range strings.SplitSeq(value, ",") {
		firstText, lastText, _ := strings.Cut(strings.TrimSpace(item), "-")
		first, firstErr := strconv.ParseUint(firstText, 10, 64)
		last, lastErr := strconv.ParseUint(lastText, 10, 64)
		isReadable := firstErr == nil && lastErr == nil
		if !isReadable || last > first || first > oldestUsage {
			return nil, Invalid(wire.HeaderUsageAge, "must state the milliseconds since the first and since the last call, such as 60000-250")
		}
		ages = append(ages, ratelimit.Age{First: time.Duration(first) * time.Millisecond, Last: time.Duration(last) * time.Millisecond})
	}
	return ages, nil
}

// markReports turns the checks of a batch into reports, if the batch states their ages.
func markReports(call *batchCall, mode batchMode) error {
	if call.ages == "" {
		return nil
	}
	if mode.atomic || call.once == nil {
		return Invalid(wire.HeaderUsageAge, "needs an Idempotency-Key, and a batch that is not atomic")
	}
	ages, err := parseUsageAges(call.ages, len(call.checks))
	for i, age := range ages {
		call.checks[i].Age = age
		call.checks[i].IsReport = true
	}
	return err
}

// markDelays notes for how long each event has waited, if the request states that.
func markDelays(events []rating.Event, value string) error {
	if value == "" {
		return nil
	}
	ages, err := parseUsageAges(value, len(events))
	for i, age := range ages {
		events[i].Delay = age.Last
	}
	return err
}
