package sidecar

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/feature/modelcall"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// pass reads a body in pieces of a size.
func pass(body io.ReadCloser, piece int) string {
	defer body.Close()
	var out strings.Builder
	for p := make([]byte, piece); ; {
		n, err := body.Read(p)
		out.WriteString(string(p[:n]))
		if err != nil {
			return out.String()
		}
	}
}

// passStream returns what the program gets of a stream, and what it costs.
func passStream(t *testing.T, text string, hide bool, piece int) (string, Used) {
	t.Helper()
	const room = 1 << 20
	memory := api.NewBodyMemory(room)
	var m meter
	out := pass(&eventStream{ReadCloser: io.NopCloser(strings.NewReader(text)), meter: &m, hide: hide, kept: buffer{memory: memory}}, piece)
	if memory.Take(nil, room) != nil {
		t.Error("the stream has not returned its memory")
	}
	return out, Used{Usage: m.total()}
}

func passDocument(text string, piece int) (string, Used) {
	var m meter
	out := pass(&document{ReadCloser: io.NopCloser(strings.NewReader(text)), meter: &m}, piece)
	return out, Used{Usage: m.total()}
}

func TestClassesOfUsage(t *testing.T) {
	for text, want := range map[string]rating.Usage{
		`{"service_tier":"priority","usage":{"prompt_tokens":100,"completion_tokens":20,` +
			`"prompt_tokens_details":{"cached_tokens":5,"cache_write_tokens":7,"audio_tokens":9},` +
			`"completion_tokens_details":{"reasoning_tokens":3,"audio_tokens":4}}}`: {
			InputTokens: 100, CachedInputTokens: 5, OutputTokens: 20, ReasoningTokens: 3,
			Classes: rating.Classes{CacheWriteTokens: 7, AudioInputTokens: 9, AudioOutputTokens: 4, ServiceTier: "priority"},
		},
		`{"message":{"usage":{"input_tokens":10,"cache_creation_input_tokens":400,"cache_read_input_tokens":90,` +
			`"output_tokens":1,"service_tier":"standard"}}}`: {
			InputTokens: 500, CachedInputTokens: 90, OutputTokens: 1, Classes: rating.Classes{CacheWriteTokens: 400},
		},
		`{"response":{"service_tier":"flex","usage":{"input_tokens":5.0,"input_tokens_details":null}}}`: {
			InputTokens: 5, Classes: rating.Classes{ServiceTier: "flex"},
		},
		`{"service_tier":"No Tier","usage":{"prompt_tokens":10,"prompt_tokens_details":{"cached_tokens":8,"audio_tokens":8}}}`: {
			InputTokens: 10, CachedInputTokens: 8, Classes: rating.Classes{AudioInputTokens: 2},
		},
	} {
		want.Requests = 1
		_, whole := passDocument(text, 7)
		_, streamed := passStream(t, "data: "+text+"\n\ndata: {\"usage\":{\"output_tokens\":0}}\n\n", false, 7)
		if whole.Usage != want || streamed.Usage != want {
			t.Errorf("%s: got %+v and %+v, want %+v", text, whole.Usage, streamed.Usage, want)
		}
	}
}

func TestTheFinalUsageReplacesAnEstimate(t *testing.T) {
	for start, want := range map[string]uint64{`"input_tokens":900`: 20, `"input_tokens":20,"cache_read_input_tokens":500`: 520} {
		_, used := passStream(t, `data: {"type":"message_start","message":{"usage":{`+start+"}}}\n\n"+
			`data: {"type":"message_delta","usage":{"input_tokens":20,"output_tokens":7}}`+"\n\n", false, 7)
		if used.InputTokens != want {
			t.Errorf("after %s, the input is %d, want %d", start, used.InputTokens, want)
		}
	}
}

func TestOllamaGetsARefusalAsText(t *testing.T) {
	for path, want := range map[string]string{"/ollama/api/chat": `"error":"busy"`, "/ollama/v1/chat/completions": `"error":{`} {
		w := httptest.NewRecorder()
		r := httptest.NewRequest(http.MethodPost, path, nil)
		r.Header.Set("User-Agent", "ollama/0.24.0 (amd64 linux) Go/go1.26")
		refuse(w, r, http.StatusTooManyRequests, "busy")
		if !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s answers %s", path, w.Body)
		}
	}
}

func TestGeminiGetsARefusalInGooglesFormat(t *testing.T) {
	for path, want := range map[string]string{
		"/gemini/v1beta/models/m:streamGenerateContent": `"message":"spent","code":402,"status":"RESOURCE_EXHAUSTED"}`,
		"/gemini/v1beta/openai/chat/completions":        `"message":"spent","code":"budget_exceeded"}`,
	} {
		w := httptest.NewRecorder()
		refuse(w, httptest.NewRequest(http.MethodPost, path, nil), http.StatusPaymentRequired, "spent")
		if !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s answers %s", path, w.Body)
		}
	}
}

func TestLargeEventsPassUnchanged(t *testing.T) {
	const usage = "data: {\"choices\":[],\"usage\":{\"prompt_tokens\":3}}\n\n"
	// The last event finds no room.
	for size, tokens := range map[int]int64{maxHidden - 100: 1002, maxHidden: 1027, 400_000: 100_003, 2 << 20: 3} {
		event := `data: {"delta":"` + strings.Repeat("a", size) + "\"}\n\n"
		out, used := passStream(t, usage+event+"data: [DONE]\n\n", true, 1000)
		if out != event+"data: [DONE]\n\n" || used.Tokens() != tokens {
			t.Errorf("an event of %d bytes: %d bytes passed and cost %d, want %d", size, len(out), used.Tokens(), tokens)
		}
	}
}

func TestALargeAnswerIsNotKept(t *testing.T) {
	text := `{"data":[` + strings.Repeat(`{"usage":"}\"","e":[0.1]},`, 50_000) + `1],"model":"m","usage":{"prompt_tokens":8}}`
	d := &document{ReadCloser: io.NopCloser(strings.NewReader(text)), meter: new(meter)}
	pass(d, copyBytes)
	if used := d.meter.total(); used.InputTokens != 8 || d.meter.model != "m" || cap(d.kept) > 2*maxMember {
		t.Errorf("got %+v with a buffer of %d bytes", used, cap(d.kept))
	}
}

func TestAPromptOfUnknownLengthIsBounded(t *testing.T) {
	b := buffer{memory: api.NewBodyMemory(0)}
	if err := b.fill(strings.NewReader(strings.Repeat(" ", maxBuffer+1)), -1); !errors.Is(err, api.ErrTooLarge) {
		t.Errorf("got %v", err)
	}
}

// BenchmarkReadCall reads the request and the answer of a chat completion.
func BenchmarkReadCall(b *testing.B) {
	body := append(make([]byte, 0, 2048), `{"model":"m","max_tokens":500,"messages":[{"role":"system","content":"`+
		strings.Repeat("A rule. ", 60)+`"},{"role":"user","content":"`+strings.Repeat(`A line of the question.\n`, 20)+`"}]}`...)
	text := []byte(`{"id":"c","object":"chat.completion","created":1,"model":"m","choices":[{"message":{"content":"` +
		strings.Repeat("A sentence. ", 40) + `"}}],"usage":{"prompt_tokens":250,"completion_tokens":100,"total_tokens":350,` +
		`"prompt_tokens_details":{"cached_tokens":0},"completion_tokens_details":{"reasoning_tokens":0}},"service_tier":"default"}`)
	b.ReportAllocs()
	for b.Loop() {
		r, d := parseRequest("/v1/chat/completions", body), document{meter: new(meter)}
		d.split(text)
		if r.call.MaxOutputTokens != 500 || d.meter.total().OutputTokens != 100 {
			b.Fatalf("read %+v and %+v", r.call, d.meter.total())
		}
	}
}

func TestMembersThatOnlySomeServersReadDoNotLowerTheBound(t *testing.T) {
	if c := parseRequest("/v1/chat/completions", []byte(`{"n_predict":1}`)).call; c.MaxOutputTokens != 0 || c.Unbounded == "" {
		t.Errorf("n_predict: got %+v", c)
	}
	for _, modalities := range []string{`["TEXT","AUDIO"]`, `"audio"`, `[3]`} {
		body := `{"generationConfig":{"responseModalities":` + modalities + `}}`
		if c := parseRequest("/v1/models/m:generateContent", []byte(body)).call; !c.Audio {
			t.Errorf("%s: got %+v", modalities, c)
		}
	}
}

func TestAProviderThatMayIgnoreOneMaximumGetsBoth(t *testing.T) {
	r := request{body: []byte(`{"max_completion_tokens":900}`), dialect: dialect{onlyMaxTokens: true}}
	r.parse(&chatEndpoint)
	if got := string(r.edited(300)); r.call.MaxOutputTokens != 0 || got != `{"max_tokens":300,"max_completion_tokens":300}` {
		t.Errorf("a maximum of %d, lowered to %s", r.call.MaxOutputTokens, got)
	}
}

func TestAStreamThatIsCutOffPaysForHiddenReasoning(t *testing.T) {
	const text, usage = `{"choices":[{"delta":{"content":"12345678"}}]}`, `{"choices":[{"finish_reason":"stop"}],"usage":{"completion_tokens":9}}`
	for _, c := range []struct {
		call    ratelimit.ModelCall
		reasons bool
		event   string
		want    uint64
	}{
		{ratelimit.ModelCall{Model: "gpt-4o"}, false, text, 2},
		{ratelimit.ModelCall{Model: "openai/o3"}, false, text, 3000},
		{ratelimit.ModelCall{Model: "deployment"}, false, `{"model":"gpt-5-mini"}`, 3000},
		{ratelimit.ModelCall{Model: "gpt-5", MaxOutputTokens: 700}, false, text, 700},
		{ratelimit.ModelCall{Model: "gpt-5"}, false, usage, 9},
		{ratelimit.ModelCall{Model: "claude"}, true, `{"message":{"usage":{"input_tokens":5,"output_tokens":1}}}`, 3000},
	} {
		m := meter{streamed: true, expects: expectation{reasons: c.reasons}}
		m.add(new(modelcall.ParseAnswer([]byte(c.event))))
		m.estimateReasoning(&c.call, time.Minute)
		if m.total().OutputTokens != c.want {
			t.Errorf("%+v: %d tokens", c, m.total().OutputTokens)
		}
	}
}
