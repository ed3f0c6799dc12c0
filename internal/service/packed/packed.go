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
	`,"max_output_tokens":`, `,"reads_usage":true`, // only stored answers have it, but later codes depend on its place
	"000000", "000",
}

// codesByStart has the codes of the phrases that begin with each byte, in the order of phrases.
var codesByStart = func() (codes [256][]byte) {
	for i, phrase := range phrases {
		codes[phrase[0]] = append(codes[phrase[0]], firstCode+byte(i))
	}
	return codes
}()

// decoder is slower than Encode, but only a repeated request needs it.
var decoder = func() *strings.Replacer {
	pairs := []string{escape + escape, escape}
	for i, phrase := range phrases {
		code := string([]byte{firstCode + byte(i)})
		pairs = append(pairs, code, phrase, escape+code, code)
	}
	return strings.NewReplacer(pairs...)
}()

// Encode packs a response. It returns the response itself unless packing shortens it.
func Encode(response []byte) []byte {
	short := append(make([]byte, 0, len(response)/3), format...)
	for rest := response; len(rest) > 0; {
		next, length := codeOfStart(rest)
		isCode := next >= firstCode && int(next) < firstCode+len(phrases)
		if length == 1 && (isCode || next == escape[0]) {
			short = append(short, escape...)
		}
		short = append(short, next)
		rest = rest[length:]
	}
	if len(short) >= len(response) {
		return response
	}
	return short
}

// codeOfStart returns the code and the length of the phrase with which a text begins. Without such
// a phrase, it returns the first byte and the length 1.
func codeOfStart(text []byte) (code byte, length int) {
	for _, code := range codesByStart[text[0]] {
		phrase := phrases[code-firstCode]
		if len(text) >= len(phrase) && string(text[:len(phrase)]) == phrase {
			return code, len(phrase)
		}
	}
	return text[0], 1
}

// Decode reverses Encode, and returns a plain response as it is.
func Decode(stored []byte) []byte {
	short, isPacked := bytes.CutPrefix(stored, []byte(format))
	if !isPacked {
		return stored
	}
	return []byte(decoder.Replace(string(short)))
}
