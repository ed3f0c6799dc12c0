package load

import (
	"fmt"
	"strconv"
)

// UsageEvents returns requests with size usage events each; size 1 sends single events. Each event has a unique ID that
// begins with run. The events cycle through agents × models pairs.
func UsageEvents(run, prefix string, agents, models, size int) func(uint64) []byte {
	var body, request []byte
	pairs := uint64(agents) * uint64(models)
	stride := strideFor(int(pairs))
	return func(i uint64) []byte {
		body = body[:0]
		if size > 1 {
			body = append(body, `{"events":[`...)
		}
		for k := range uint64(size) {
			if k > 0 {
				body = append(body, ',')
			}
			n := i*uint64(size) + k
			pair := n % pairs * stride % pairs
			body = fmt.Appendf(body, `{"event_id":"%s-%d","agent":"%s-%05d","model":"model-%d","input_tokens":%d,"cached_input_tokens":%d,"output_tokens":%d}`,
				run, n, prefix, pair/uint64(models), pair%uint64(models), 1000+n%1000, n%500, 200+n%300)
		}
		if size > 1 {
			body = append(body, `]}`...)
		}
		request = append(request[:0], "POST /v1/usage HTTP/1.1\r\nHost: bench\r\nContent-Type: application/json\r\nContent-Length: "...)
		request = strconv.AppendInt(request, int64(len(body)), 10)
		request = append(request, "\r\n\r\n"...)
		return append(request, body...)
	}
}
