package main

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
)

// completion has the members of a real chat completion.
var completion = `{"id":"chatcmpl-1","object":"chat.completion","created":1760000000,"model":"gpt-4o","choices":[{"index":0,"message":{"role":"assistant","content":"` +
	strings.Repeat("A sentence of the answer. ", 16) + `"},"finish_reason":"stop"}],"usage":{"prompt_tokens":250,"completion_tokens":100,"total_tokens":350,` +
	`"prompt_tokens_details":{"cached_tokens":0,"audio_tokens":0},"completion_tokens_details":{"reasoning_tokens":0,"audio_tokens":0}},"service_tier":"default"}`

// model answers every call at once. A stream gets one event and stays open.
func model(answered *counter) http.Handler {
	m := http.NewServeMux()
	m.HandleFunc("POST /", func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); bytes.Contains(body, []byte(`"stream":true`)) {
			w.Header().Set("Content-Type", "text/event-stream")
			_, _ = io.WriteString(w, `data: {"choices":[{"delta":{"content":"A"}}]}`+"\n\n")
			w.(http.Flusher).Flush()
			<-r.Context().Done()
			return
		}
		answered.Add(1)
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, completion)
	})
	m.HandleFunc("GET /readyz", ready)
	m.HandleFunc("GET /answered", count(answered))
	return m
}

// serveProxy forwards everything to the upstream.
func serveProxy(ctx context.Context, addr, upstream string, pooled bool) error {
	target, err := url.Parse(upstream)
	if err != nil {
		return err
	}
	// With the default of two idle connections, most calls would open one.
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }, Transport: &http.Transport{MaxIdleConnsPerHost: 256}}
	if pooled {
		proxy.BufferPool = &buffers{sync.Pool{New: func() any { return new(buffer) }}}
	}
	return serveHTTP(ctx, addr, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Otherwise a prompt answer closes the body while the transport still reads it, which breaks the call.
		_ = http.NewResponseController(w).EnableFullDuplex()
		proxy.ServeHTTP(w, r)
	}))
}

type (
	buffer  [8 << 10]byte
	buffers struct{ pool sync.Pool }
)

func (b *buffers) Get() []byte  { return b.pool.Get().(*buffer)[:] }
func (b *buffers) Put(p []byte) { b.pool.Put((*buffer)(p)) }
