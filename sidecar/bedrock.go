package sidecar

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/feature/modelcall"
	"github.com/openclaw/clawd/internal/format/jsonlex"
)

// bedrockReader reads the interface of the runtime of Amazon Bedrock.
var bedrockReader = reader{
	paid:    bedrockEndpoint,
	free:    regexp.MustCompile(`^/model/.+/count-tokens$`),
	refused: regexp.MustCompile(`^/(async-invoke|model/.+/invoke-with-bidirectional-stream)$`),
}

var (
	// bedrockCall matches a call of a model, whose name may be an ARN with slashes.
	bedrockCall = regexp.MustCompile(`(?i)/model/(.+)/(converse|invoke)(-stream|-with-response-stream)?$`)
	// bedrockOther matches the models that are not priced by tokens.
	bedrockOther = regexp.MustCompile(`stability\.|twelvelabs\.|luma\.|canvas|image|reel|rerank`)
)

func bedrockEndpoint(p routePath) (endpoint, bool) {
	m := bedrockCall.FindStringSubmatch(p.clean)
	if m == nil {
		return endpoint{}, false
	}
	e, read := endpoint{cost: metered, model: m[1]}, readInvocation
	switch {
	case strings.EqualFold(m[2], "converse"):
		read, e.count = readConverse, countConverse
	case strings.Contains(e.model, "anthropic."):
		read, e.count = readMessages, countInvocation
	}
	e.read = func(r *request) { read(r); r.stream = m[3] != "" }
	return e, true
}

func (r *request) guardrail() {
	r.hasFee("the answer does not state what the provider charges for a guardrail: remove the guardrail")
	r.expects.otherTools = true
}

// readBedrockHeaders reads what an invocation states outside of its body.
func (r *request) readBedrockHeaders(h http.Header) {
	if tier := h["X-Amzn-Bedrock-Service-Tier"]; tier != nil {
		r.call.ServiceTier = modelcall.TierOf(tier[0])
	}
	if h["X-Amzn-Bedrock-Guardrailidentifier"] != nil {
		r.guardrail()
	}
}

func readConverse(r *request) {
	r.added = templateTokens
	r.call.StoredInput = strings.Contains(r.call.Model, ":prompt/")
	r.members(func(name []byte) {
		switch string(name) {
		case "messages", "system":
			r.converseContent()
		case "inferenceConfig":
			r.settings("maxTokens", func(name []byte) {
				if string(name) == "maxTokens" {
					r.readMaximum()
				}
			})
		case "toolConfig":
			r.added += toolTokens
			r.converseContent()
		case "additionalModelRequestFields":
			r.s.Object(r.readModelField)
		case "serviceTier":
			r.s.Object(func([]byte) { r.readTier() })
		case "guardrailConfig":
			if r.present() {
				r.guardrail()
			}
		}
	})
	r.lowerable("inferenceConfig", "maxTokens")
}

// readModelField reads a member that Bedrock passes to the model.
func (r *request) readModelField(name []byte) {
	switch string(name) {
	case "thinking", "reasoning_config":
		r.readThinking()
	case "max_tokens", "max_completion_tokens", "max_gen_len", "n":
		r.unbounded("additionalModelRequestFields has " + quoted(name) + ", which may override the maximum: use inferenceConfig.maxTokens")
	case "tools":
		r.s.Array(r.readAnthropicTool)
	}
}

// converseContent reads a message or a block, or a list of them.
func (r *request) converseContent() {
	r.oneOrMany(func() {
		r.s.Object(func(name []byte) {
			var p payload
			switch string(name) {
			case "content", "toolResult", "guardContent", "tools":
				r.converseContent()
			case "image":
				r.readPayload(&p)
				r.attachImage(p)
			case "document", "video", "audio":
				r.call.Audio = r.call.Audio || string(name) != "document"
				r.readPayload(&p)
				r.attachFile(p)
			case "systemTool":
				r.toolWithFee(name)
			default:
				r.plainMember(name)
			}
		})
	})
}

// readInvocation reads the body of a model other than Claude. Each family has a format of its own, so the reader trusts no
// maximum in it.
func readInvocation(r *request) {
	r.added, r.call.NoOutput = templateTokens+toolTokens, strings.Contains(r.call.Model, "embed")
	if bedrockOther.MatchString(r.call.Model) {
		r.unmetered("the answer of this model does not state its usage: use a model for text or embeddings")
	}
	r.members(func(name []byte) {
		switch string(name) {
		case "prompt", "inputText", "texts":
			r.plain()
		case "messages", "system", "images", "inputImage", "inputs":
			r.call.StoredInput = true // they may have attachments in any form
			r.converseContent()
		case "n", "num_generations", "numResults":
			r.readChoices()
		}
	})
}

func countPath(path string) string { return path[:strings.LastIndexByte(path, '/')+1] + "count-tokens" }

func countConverse(r *request, path string) (string, []byte) {
	members := r.only("messages", "system", "toolConfig", "additionalModelRequestFields")
	return countPath(path), slices.Concat([]byte(`{"input":{"converse":`), members, []byte("}}"))
}

func countInvocation(r *request, path string) (string, []byte) {
	return countPath(path), append(base64.StdEncoding.AppendEncode([]byte(`{"input":{"invokeModel":{"body":"`), r.body), `"}}}`...)
}

// A frame of an event stream of AWS starts with its length, the length of its headers and a checksum, and ends with a checksum.
const framePrelude, frameChecksum = 12, 4

// frameStream passes an event stream of AWS on, and shows each event to a meter.
type frameStream struct {
	io.ReadCloser
	meter *meter
	kept  buffer // the start of the current frame
	skip  int    // bytes that remain of a frame for which there is no room
}

func (f *frameStream) Read(p []byte) (int, error) {
	n, err := f.ReadCloser.Read(p)
	f.split(p[:n])
	if errors.Is(err, io.EOF) {
		f.meter.complete = true
		f.meter.end()
	}
	return n, err
}

func (f *frameStream) split(p []byte) {
	for len(p) > 0 {
		if f.skip > 0 {
			n := min(f.skip, len(p))
			f.skip, p = f.skip-n, p[n:]
			continue
		}
		have, size := len(f.kept.data), framePrelude
		if have >= framePrelude {
			size = max(int(binary.BigEndian.Uint32(f.kept.data)&^(1<<31)), framePrelude+frameChecksum)
		}
		n := min(size-have, len(p))
		switch {
		case !f.kept.add(p[:n]):
			f.skip = size - have
			f.kept.release()
			continue
		case have+n == size && size > framePrelude:
			f.take(f.kept.data)
			f.kept.release()
		}
		p = p[n:]
	}
}

func (f *frameStream) take(frame []byte) {
	rest := frame[framePrelude : len(frame)-frameChecksum]
	size := min(uint64(binary.BigEndian.Uint32(frame[4:])), uint64(len(rest)))
	headers, event := rest[:size], rest[size:]
	s := jsonlex.Scanner{Data: event}
	s.Object(func(name []byte) {
		if string(name) == "bytes" { // an invocation wraps the event of its model
			encoded := bytes.ReplaceAll(s.Escaped(), []byte(`\/`), []byte("/"))
			event, _ = base64.StdEncoding.AppendDecode(nil, encoded) // what follows an error is unreadable
		}
	})
	a := modelcall.ParseAnswer(event)
	a.Failed = a.Failed || bytes.Contains(headers, []byte(":exception-type")) || bytes.Contains(headers, []byte(":error-code"))
	f.meter.add(&a)
}

func (f *frameStream) Close() error {
	f.kept.release()
	return f.ReadCloser.Close()
}
