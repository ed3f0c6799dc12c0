package sidecar

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/feature/modelcall"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// vectors are what the SDKs and the proxy must read alike.
type vectors struct {
	Usage []struct {
		Answer                    json.RawMessage
		Input                     *uint64
		Output, Cached, Reasoning uint64
	}
	Billed []struct {
		Answer json.RawMessage
		Usage  rating.Usage
	}
	Generated []struct {
		Chunk json.RawMessage
		Bytes int
	} `json:"generated_bytes"`
	Paths []struct {
		Call string
		Of   []string
	}
	Estimates []struct {
		Request json.RawMessage
		Tokens  int64
	}
	Routes []struct {
		Method, Cost string
		Of           []string
	}
	Requests []struct {
		Name, Path           string
		Request              json.RawMessage
		Bound                ratelimit.ModelCall
		Unbounded, Unmetered bool
	}
	Answers []struct {
		Name, Interface, Path, Model string
		Request, Answer              json.RawMessage
		Events                       []json.RawMessage
		Usage                        rating.Usage
		Failed                       bool
	}
}

func loadVectors(t testing.TB) (v vectors) {
	t.Helper()
	data, err := os.ReadFile("../sdk/vectors.json")
	var compact bytes.Buffer
	if err == nil {
		err = json.Compact(&compact, data)
	}
	if err == nil {
		err = json.Unmarshal(compact.Bytes(), &v)
	}
	sizes := []int{len(v.Billed), len(v.Generated), len(v.Paths), len(v.Estimates), len(v.Routes), len(v.Requests), len(v.Answers)}
	for _, n := range append(sizes, len(v.Usage)) {
		if err != nil || n == 0 {
			t.Fatalf("a section of the vectors is missing: %v", err)
		}
	}
	return v
}

func parseRequest(path string, body []byte) *request {
	r, e := &request{body: body}, endpointOf(http.MethodPost, path, true)
	r.parse(&e)
	return r
}

func TestVectorsOfRoutes(t *testing.T) {
	v := loadVectors(t)
	names := map[cost]string{unknown: "unknown", metered: "metered", free: "free", own: "own", storage: "storage", refused: "refused"}
	for _, c := range v.Routes {
		for _, path := range c.Of {
			if got := names[endpointOf(c.Method, path, c.Method == http.MethodPost).cost]; got != c.Cost {
				t.Errorf("%s %s is %s, want %s", c.Method, path, got, c.Cost)
			}
		}
	}
	names[storage] = "free"
	names[own], names[unknown] = "free", "metered" // paths do not tell whose credential a call needs, or who reads it
	for _, c := range v.Paths {
		for _, path := range c.Of {
			if got := names[endpointOf(http.MethodPost, path, true).cost]; got != c.Call {
				t.Errorf("%s is %s, want %s", path, got, c.Call)
			}
		}
	}
}

func TestVectorsOfRequests(t *testing.T) {
	v := loadVectors(t)
	for _, c := range v.Requests {
		got := parseRequest(c.Path, bytes.Clone(c.Request)).call
		if (got.Unbounded != "") != c.Unbounded || (got.Unmetered != "") != c.Unmetered {
			t.Errorf("%s: unbounded %q, unmetered %q", c.Name, got.Unbounded, got.Unmetered)
		}
		got.Unbounded, got.Unmetered = "", ""
		got.OtherModels = false // only the sidecar enforces allow lists against its caller
		if got != c.Bound {
			t.Errorf("%s:\n got %+v\nwant %+v", c.Name, got, c.Bound)
		}
	}
	for _, c := range v.Estimates {
		path := "/v1/unknown"
		if bytes.Contains(c.Request, []byte(`"requests"`)) {
			path = "/v1/messages/batches"
		}
		var m meter
		m.expect(&Hold{Call: &parseRequest(path, c.Request).call}, expectation{}, DefaultOutput)
		if int64(m.input+m.output) != c.Tokens {
			t.Errorf("%s: got %d and %d tokens, want %d", c.Request, m.input, m.output, c.Tokens)
		}
	}
}

// frame is an event of AWS. The sidecar does not read its checksums.
func frame(event string) string {
	const headers = "\x0d:message-type\x07\x00\x05event"
	b := binary.BigEndian.AppendUint32(nil, uint32(framePrelude+len(headers)+len(event)+frameChecksum))
	return string(binary.BigEndian.AppendUint32(b, uint32(len(headers)))) + "sum." + headers + event + "sum."
}

// encodings returns the events in each form that their interface has, by content type.
func encodings(kind, path string, events []json.RawMessage) map[string]string {
	var texts []string
	var sent, frames strings.Builder
	for _, event := range events {
		text := string(event)
		texts = append(texts, text)
		sent.WriteString("data: " + text + "\r\n\r\n")
		if strings.Contains(path, "/invoke") {
			text = `{"bytes":"` + base64.StdEncoding.EncodeToString(event) + `"}`
		}
		frames.WriteString(frame(text))
	}
	switch kind {
	case "bedrock":
		return map[string]string{"application/vnd.amazon.eventstream": frames.String()}
	case "ollama":
		return map[string]string{"application/x-ndjson": strings.Join(texts, "\n")}
	case "gemini":
		return map[string]string{"text/event-stream": sent.String(), "application/json": "[" + strings.Join(texts, ",\n") + "]"}
	}
	return map[string]string{"text/event-stream": sent.String()}
}

func TestVectorsOfAnswers(t *testing.T) {
	v := loadVectors(t)
	for _, want := range v.Answers {
		forms := map[string]string{"application/json": string(want.Answer)}
		if want.Events != nil {
			forms = encodings(want.Interface, want.Path, want.Events)
		}
		for kind, text := range forms {
			q := parseRequest(want.Path, want.Request)
			c := &call{stream: q.stream, prompt: prompt{buffer: buffer{memory: api.NewBodyMemory(0)}}}
			c.meter.expect(&Hold{Call: &q.call}, q.expects, DefaultOutput)
			r := &http.Response{Header: http.Header{"Content-Type": {kind}}, ContentLength: -1, Body: io.NopCloser(strings.NewReader(text))}
			c.readAnswer(r)
			if pass(r.Body, 7) != text {
				t.Errorf("%s: the answer has changed", want.Name)
			}
			got := c.meter.total()
			got.Requests = 0
			if got != want.Usage || c.meter.model != want.Model || c.meter.failed != want.Failed {
				t.Errorf("%s as %s: model %q, failed %v,\n got %+v\nwant %+v",
					want.Name, kind, c.meter.model, c.meter.failed, got, want.Usage)
			}
		}
	}
	for _, c := range v.Billed {
		_, got := passDocument(string(c.Answer), 7)
		got.Requests = 0
		if got.Usage != c.Usage {
			t.Errorf("%s: got %+v, want %+v", c.Answer, got.Usage, c.Usage)
		}
	}
	for _, c := range v.Usage {
		a := modelcall.ParseAnswer(c.Answer)
		want := rating.Usage{OutputTokens: c.Output, CachedInputTokens: c.Cached, ReasoningTokens: c.Reasoning}
		if c.Input != nil {
			want.InputTokens = *c.Input
		}
		if a.Stated != (c.Input != nil) || a.Usage != want {
			t.Errorf("%s: got %+v, want %+v", c.Answer, a.Usage, want)
		}
	}
	for _, c := range v.Generated {
		if got := modelcall.ParseAnswer(c.Chunk).Generated; got != c.Bytes {
			t.Errorf("%s: got %d bytes, want %d", c.Chunk, got, c.Bytes)
		}
	}
}
