package packed

import (
	"bytes"
	"strings"
)

const (
	// format begins a packed response. A plain one begins with "HTTP".
	format = "\x01"
	// firstCode stands for the first phrase. Only names that are not ASCII have such bytes.
	firstCode = 0x80
	// escape precedes a byte that would otherwise be a code or an escape.
	escape = "\x00"
)

// phrases are what all responses repeat. Stored responses refer to their positions, so any change
// needs another format. Of two phrases with the same beginning, the longer one comes first.
var phrases = []string{
	"HTTP/1.1 201 Created\r\nContent-Type: application/json\r\nRatelimit: \"", `";r=`, ";t=",
	"\r\nRatelimit-Policy: \"", `";q=`, ";w=", `;clawd-unit="llm-tokens"`, `;clawd-unit="holds"`,
	"\r\nContent-Length: ", "\r\n\r\n{\"id\":\"", `","allowed":true,"agent":"`, `","tokens":`,
	`,"limit":`, `,"remaining":`, `,"retry_after_ms":0,"reset_ms":`,
	`,"limits":[{"policy":"`, `},{"policy":"`, `","name":"`, `","scope":"agent`, `","scope":"`,
	`","unit":"requests","limit":`, `","unit":"tokens","limit":`, `","unit":"concurrency","limit":`, `","unit":"money","limit":`,
	`,"would_allow":true,"window_ms":`, `,"would_allow":true`, `,"fixed":true`, `,"currency":"`, `,"mode":"strict"`,
	`,"expires_at":"20`, `Z","on_expiry":"estimate"`, `,"lease_seconds":`,
	`,"call":{"model":"`, `"money":"`, `","input_tokens":`, `,"output_tokens":`, `,"bounded":true`,
	`,"max_output_tokens":`, `,"reads_usage":true`, "000000", "000",
}

var encoder, decoder = replacers()

func replacers() (encoder, decoder *strings.Replacer) {
	there := []string{escape, escape + escape}
	back := []string{escape + escape, escape}
	for i, phrase := range phrases {
		code := string([]byte{firstCode + byte(i)})
		there = append(there, phrase, code, code, escape+code)
		back = append(back, code, phrase, escape+code, code)
	}
	return strings.NewReplacer(there...), strings.NewReplacer(back...)
}

// Encode packs a response. It returns the response itself unless packing shortens it.
func Encode(response []byte) []byte {
	short := bytes.NewBuffer(make([]byte, 0, len(response)/3))
	short.WriteString(format)
	_, _ = encoder.WriteString(short, string(response)) // to memory
	if short.Len() >= len(response) {
		return response
	}
	return short.Bytes()
}

// Decode reverses Encode, and returns a plain response as it is.
func Decode(stored []byte) []byte {
	short, isPacked := bytes.CutPrefix(stored, []byte(format))
	if !isPacked {
		return stored
	}
	return []byte(decoder.Replace(string(short)))
}
