package standalone

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/sidecar"
)

// The stream gets its bodies without reflection: encoding/json would take a tenth of the processor time of a call.

// holdBody returns the JSON of holdRequest.
func holdBody(h *sidecar.Hold) []byte {
	b := strconv.AppendInt(append(make([]byte, 0, 96), `{"tokens":`...), h.Tokens, 10)
	b = h.Money.Append(append(b, `,"amounts":{"money":"`...))
	b = strconv.AppendInt(append(b, `"},"ttl_seconds":`...), int64(sidecar.HoldTTL/time.Second), 10)
	return append(b, '}')
}

// body returns the JSON of s.request.
func (s *settlement) body() ([]byte, error) {
	u := &s.used
	if u.Tokens() == 0 || u.Classes != (rating.Classes{}) || u.Model == "" || strings.ContainsFunc(u.Model, needsEscape) {
		return json.Marshal(s.request())
	}
	b := strconv.AppendInt(append(make([]byte, 0, 192), `{"tokens":`...), u.Tokens(), 10)
	b = append(append(b, `,"usage":{"model":"`...), u.Model...)
	b = strconv.AppendUint(append(b, `","input_tokens":`...), u.InputTokens, 10)
	b = strconv.AppendUint(append(b, `,"output_tokens":`...), u.OutputTokens, 10)
	b = appendUnlessZero(b, `,"cached_input_tokens":`, u.CachedInputTokens)
	b = appendUnlessZero(b, `,"reasoning_tokens":`, u.ReasoningTokens)
	b = appendUnlessZero(b, `,"requests":`, u.Requests)
	return append(b, "}}"...), nil
}

func needsEscape(r rune) bool { return r < ' ' || r > '~' || r == '"' || r == '\\' }

func appendUnlessZero(b []byte, name string, n uint64) []byte {
	if n == 0 {
		return b
	}
	return strconv.AppendUint(append(b, name...), n, 10)
}
