package packed

import (
	"errors"
	"fmt"

	"github.com/klauspost/compress/s2"

	"github.com/openclaw/clawd/internal/feature/claim"
)

// packedFormat begins a packed answer, and a block of S2 follows. A plain answer is an HTTP
// response, so it begins with a letter.
const packedFormat = 1

// usualAnswer is the dictionary of packedFormat. Stored answers refer to its bytes, so another text
// needs another format. An answer that differs from this text only gets longer.
const usualAnswer = "HTTP/1.1 201 Created\r\nContent-Type: application/json\r\nRatelimit: \"default\";r=0;t=60" +
	"\r\nRatelimit-Policy: \"default\";q=1000000;w=3600;clawd-unit=\"llm-tokens\";qu=\"concurrent-requests\"" +
	"\r\nContent-Length: 0\r\n\r\n" +
	`{"id":"","allowed":true,"agent":"","tokens":1,"limit":1000000,"remaining":0,"retry_after_ms":0,"reset_ms":0,"limits":[` +
	`{"policy":"","name":"","scope":"agent","unit":"requests","limit":0,"remaining":0,"retry_after_ms":0,"reset_ms":0,` +
	`"would_allow":true,"window_ms":60000},` +
	`{"policy":"","name":"","scope":"agent","unit":"tokens","limit":1000000,"remaining":0,"retry_after_ms":0,"reset_ms":0,` +
	`"would_allow":true,"window_ms":2678400000,"fixed":true},` +
	`{"policy":"","name":"","scope":"agent","unit":"money","limit":0,"fixed":true,"currency":"USD","mode":"strict"},` +
	`{"policy":"","name":"","scope":"agent","unit":"concurrency","limit":10,"remaining":0,"retry_after_ms":0,"reset_ms":0,` +
	`"would_allow":true,"window_ms":1000}],"binding":"","expires_at":"20Z","on_expiry":"estimate","lease_seconds":100}` + "\n" +
	`,"call":{"model":"","money":"0.00","input_tokens":0,"output_tokens":0,"bounded":true,"max_output_tokens":0,"reads_usage":true}`

var dictionary = s2.NewDict([]byte("\x00" + usualAnswer)) // The first byte is the offset of the first match.

// Encode shortens the answer to a reservation, which is otherwise half of the bytes of a call.
func Encode(answer []byte) []byte {
	return append([]byte{packedFormat}, dictionary.Encode(nil, answer)...)
}

// Decode reverses Encode, and returns a plain answer as it is.
func Decode(stored []byte) ([]byte, error) {
	if len(stored) == 0 || stored[0] != packedFormat {
		return stored, nil
	}
	if size, err := s2.DecodedLen(stored[1:]); err != nil || size == 0 || size > claim.MaxAnswer {
		return nil, errors.New("stored response: invalid length")
	}
	answer, err := dictionary.Decode(nil, stored[1:])
	if err != nil {
		return nil, fmt.Errorf("stored response: %w", err)
	}
	return answer, nil
}
