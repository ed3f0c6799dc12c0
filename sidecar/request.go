package sidecar

import (
	"bytes"
	"slices"
	"strings"
)

const (
	bytesPerToken = 4
	// attachment is the size that an image or a recording counts at most: about a thousand tokens.
	attachment = 4000
	// maxOutput and maxChoices bound what a call can state.
	maxOutput, maxChoices = 1 << 31, 1000
)

func tokensIn(size int) uint64 { return uint64(size+bytesPerToken-1) / bytesPerToken }

// modelRequest is what the proxy reads of a call of a model.
type modelRequest struct {
	model  string
	text   int    // bytes of the prompt
	output uint64 // the most tokens that the model may generate
	stream bool
	// usageAt and usageEnd delimit the part of the body that usageEdit replaces, so that a stream
	// reports its usage. Without usageEdit, the program has asked for that itself.
	usageAt, usageEnd int
	usageEdit         string
}

// parseModelRequest reads a body. One that is not a JSON object, such as a form, has no members.
func parseModelRequest(body []byte, defaultOutput uint64) (r modelRequest) {
	r.read(&scanner{data: body}, defaultOutput)
	return r
}

func (r *modelRequest) read(s *scanner, defaultOutput uint64) {
	var bound, choices uint64
	var bounded, batch bool
	s.peek()
	r.usageAt, r.usageEnd, r.usageEdit = s.at+1, s.at+1, `"stream_options":{"include_usage":true},`
	s.object(func(name []byte) {
		switch string(name) {
		case "model":
			r.model = string(s.text())
		case "stream":
			r.stream = string(s.skip()) == "true"
		case "stream_options":
			r.readStreamOptions(s)
		case "messages", "input", "prompt", "system", "instructions", "tools":
			r.text += textSize(s)
		case "max_tokens", "max_completion_tokens", "max_output_tokens":
			if n, ok := s.count(maxOutput); ok {
				bound, bounded = max(bound, n), true
			}
		case "n":
			choices, _ = s.count(maxChoices)
		case "requests":
			if batch = s.depth == 1 && s.peek() == '['; batch {
				r.readBatch(s, defaultOutput)
			}
		}
	})
	if !bounded && !batch {
		bound = defaultOutput
	}
	r.output += bound * max(choices, 1)
}

// readBatch reads a batch of messages, which contains the requests of its calls.
func (r *modelRequest) readBatch(s *scanner, defaultOutput uint64) {
	again := *s
	r.text += textSize(&again)
	s.array(func() {
		one := modelRequest{output: defaultOutput}
		s.object(func(name []byte) {
			if string(name) == "params" {
				one.output = 0
				one.read(s, defaultOutput)
			}
		})
		r.output = min(r.output+one.output, maxOutput*maxChoices)
	})
}

func (r *modelRequest) readStreamOptions(s *scanner) {
	start, members := s.at, 0
	r.usageAt, r.usageEnd, r.usageEdit = start+1, start+1, `"include_usage":true,`
	s.object(func(name []byte) {
		if members++; string(name) != "include_usage" {
			return
		}
		r.usageAt, r.usageEdit = s.at, "true"
		if string(s.skip()) == "true" {
			r.usageEdit = ""
		}
		r.usageEnd = s.at
	})
	if members == 0 {
		r.usageAt, r.usageEnd, r.usageEdit = start, s.at, `{"include_usage":true}`
	}
}

// askForUsage has a stream of chat completions report its usage. It changes nothing else in the body, and
// returns false if it has no need to ask.
func (r *modelRequest) askForUsage(body []byte, path string) ([]byte, bool) {
	if !r.stream || r.usageEdit == "" || !strings.HasSuffix(path, "/chat/completions") {
		return body, false
	}
	return slices.Replace(body, r.usageAt, r.usageEnd, []byte(r.usageEdit)...), true
}

// textSize returns the bytes of text in a value. Attachments count by number, not by size.
func textSize(s *scanner) (total int) {
	switch s.peek() {
	case '[':
		s.array(func() { total += textSize(s) })
		return total
	case '{':
		return objectTextSize(s)
	}
	text := s.escaped()
	if bytes.HasPrefix(text, []byte("data:")) {
		return min(decodedLen(text), attachment)
	}
	return decodedLen(text)
}

func objectTextSize(s *scanner) (total int) {
	data, encoded := 0, false
	s.object(func(name []byte) {
		if string(name) == "data" && s.peek() == '"' {
			data += textSize(s)
			return
		}
		encoded = encoded || string(name) == "format" || string(name) == "type" && bytes.HasPrefix(s.data[s.at:], []byte(`"base64"`))
		total += textSize(s)
	})
	if encoded {
		data = min(data, attachment)
	}
	return total + data
}
