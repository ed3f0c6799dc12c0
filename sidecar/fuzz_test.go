package sidecar

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/url"
	"path"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/openclaw/clawd/api"
)

// FuzzScanner: the scanner finds the strings that encoding/json finds, with their lengths.
func FuzzScanner(f *testing.F) {
	f.Add([]byte(` {"a\u0062" : ["x\\", "\"", -1.5e3, null, {}, [[]], "\u00e9\u20AC\ud83d\ude00\n"], "": {"b": true}} `))
	f.Add([]byte(`{"a":"\`))
	f.Add(bytes.Repeat([]byte(`[{"a":`), 1000))
	f.Fuzz(func(t *testing.T, text []byte) {
		s := &scanner{data: text}
		var got, want []any
		var walk func()
		walk = func() {
			switch s.peek() {
			case '{':
				s.object(func(name []byte) { got = append(got, string(name), len(name)); walk() })
			case '"':
				again := *s
				got = append(got, string(s.text()), decodedLen(again.escaped()))
			default:
				s.array(walk)
			}
		}
		walk()
		if !json.Valid(text) {
			return
		}
		if whole := (&scanner{data: text}).skip(); !bytes.Equal(whole, bytes.TrimSpace(text)) {
			t.Errorf("skipped %q", whole)
		}
		if len(text) > maxText || bytes.Count(text, []byte("["))+bytes.Count(text, []byte("{")) > maxDepth {
			return
		}
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		for token, err := d.Token(); err == nil; token, err = d.Token() {
			if value, ok := token.(string); ok {
				if strings.ContainsRune(value, utf8.RuneError) {
					return // encoding/json has replaced something
				}
				want = append(want, value, len(value))
			}
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

// FuzzRequest: every stream asks for its usage, and nothing else in a request changes.
func FuzzRequest(f *testing.F) {
	for _, options := range []string{`null`, `{ }`, `{"a":1}`, `{"include_usage": false}`, `{"include_usage":true}`, `{"include_usage":true},"stream_options":7`} {
		f.Add([]byte(`{"stream":true,"stream_options": ` + options + `,"n":-1,"max_tokens":-5}`))
	}
	f.Add([]byte(` {"model":"m","str\u0065am":true,"messages":[{"content":"a"}],"max_tokens":1e30,"n":3}`))
	f.Add([]byte(`{"requests":[{"params":{"max_tokens":5}},{},7,null,{"params":[]}]}`))
	f.Add([]byte(`{"stream":true,"stream_options":`))
	f.Fuzz(func(t *testing.T, body []byte) {
		r := parseModelRequest(body, 512)
		if r.text < 0 || r.text > len(body) || int64(r.output) < 0 {
			t.Errorf("estimated %+v", r)
		}
		changed, _ := r.askForUsage(bytes.Clone(body), "/v1/chat/completions")
		var want, got map[string]any
		if json.Unmarshal(body, &want) != nil {
			return
		}
		if want["stream"] == true {
			options, ok := want["stream_options"].(map[string]any)
			if !ok {
				options = map[string]any{}
			}
			options["include_usage"], want["stream_options"] = true, options
		}
		if json.Unmarshal(changed, &got) != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("the request became %s", changed)
		}
	})
}

// FuzzStream: a stream passes unchanged, and its usage is valid and does not depend on how it is divided.
func FuzzStream(f *testing.F) {
	f.Add("data: {\"choices\":[{\"delta\":{\"content\":\"a\"}}]}\n\ndata: {\"choices\":[],\ndata: \"usage\":{\"prompt_tokens\":3,\"completion_tokens\":4}}\r\n\r\ndata: [DONE]\n\n")
	f.Add("event: x\rdata: {}\r\rdata: {\"usage\":{\"input_tokens\":18446744073709551615,\"output_tokens\":1e99}}\n\ndata: {\"delta\":\"a\"}")
	f.Add("\n\n\r\n\n\ndata:\n\n")
	f.Fuzz(func(t *testing.T, text string) {
		plain, first := passStream(t, text, false, copyBytes)
		hidden, second := passStream(t, text, true, 1)
		if plain != text || hidden != text && !strings.Contains(text, "usage") && !strings.Contains(text, `\u`) {
			t.Errorf("the stream changed to %q and %q", plain, hidden)
		}
		if err := first.Validate(); first != second || err != nil {
			t.Errorf("usage %+v and %+v: %v", first, second, err)
		}
	})
}

// FuzzDocument: the same for an answer that is not a stream.
func FuzzDocument(f *testing.F) {
	f.Add(`{"model":"m","choices":[{"a":"\\\"},"}],"service_tier":"flex","usage":{"input_tokens":3,"cache_creation_input_tokens":1e20}}`)
	f.Add(`]]{"usage":{"output_tokens":1,"output_tokens_details":{"audio_tokens":7}}}{,`)
	f.Fuzz(func(t *testing.T, text string) {
		out, first := passDocument(text, copyBytes)
		_, second := passDocument(text, 1)
		if err := first.Validate(); out != text || first != second || err != nil {
			t.Errorf("passed %q with usage %+v and %+v: %v", out, first, second, err)
		}
	})
}

// FuzzRoute: no path leads out of the URL of an upstream.
func FuzzRoute(f *testing.F) {
	for _, seed := range []string{"/agent/a%2Fb/openai/v1/files", "/openai/%2e%2E/x", "/openai/a/..%2f..", "/openai//@a/b", "/agent/", "/a/%"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, escaped string) {
		r, ok := parseRoute(escaped)
		if !ok {
			return
		}
		kindOf(http.MethodPost, r.path)
		if decoded, err := url.PathUnescape(r.escaped); err != nil || decoded != r.path || !strings.HasPrefix(path.Clean("/base"+decoded)+"/", "/base/") {
			t.Errorf("accepted %+v", r)
		}
	})
}

// FuzzHeaders: the upstream gets its own key and not clawd's, and a cost is in range.
func FuzzHeaders(f *testing.F) {
	for _, seed := range []string{"sk-1", "", "a:b", "mock_key", "30", "9223372036854775807"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		h := http.Header{"Authorization": {"Bearer ock_1:" + text}, "X-Api-Key": {"ock_1:" + text}, keyHeader: {"ock_1"}}
		want := http.Header{}
		if text != "" {
			want = http.Header{"Authorization": {"Bearer " + text}, "X-Api-Key": {text}}
		}
		if key := takeKey(h); key != "ock_1" || !reflect.DeepEqual(h, want) {
			t.Errorf("got %q and %v", key, h)
		}
		if key, rest := splitCredential(text); !strings.Contains(" "+text, " "+keyPrefix) && (key != "" || rest != text) {
			t.Errorf("divided into %q and %q", key, rest)
		}
		if n, err := serviceCost(text); err == nil && (n < 1 || n > api.MaxTokens) {
			t.Errorf("costs %d", n)
		}
	})
}

// FuzzUpstream: a path reaches every upstream that is accepted.
func FuzzUpstream(f *testing.F) {
	for _, seed := range []string{"a=http://127.0.0.1:1/b", "agent=http://a", "a/b=http://a", "a=http://u:p@a", "="} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		u, err := parseUpstream(text)
		if err != nil {
			return
		}
		if r, ok := parseRoute((&url.URL{Path: "/" + u.name + "/v1"}).EscapedPath()); !ok || r.upstream != u.name || u.url.User != nil {
			t.Errorf("accepted %+v", u)
		}
	})
}
