package main

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/internal/platform/task"
)

// providerQuota is in tokens a minute.
const providerQuota = 120_000

// provider imitates a provider with a quota that refills continuously, and the headers of OpenAI.
type provider struct {
	silent bool // it sends no headers about its quota

	mu    sync.Mutex
	spent float64
	at    time.Time
}

// take returns what is left, or how many seconds the call is too early.
func (p *provider) take(tokens float64) (left, early float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.spent = max(p.spent-providerQuota*now.Sub(p.at).Minutes(), 0)
	p.at = now
	early = (p.spent + tokens - providerQuota) / providerQuota * 60
	if early <= 0 {
		p.spent += tokens
	}
	return providerQuota - p.spent, early
}

func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var q struct {
		Stream   bool
		Messages []struct{ Content string }
	}
	if json.NewDecoder(r.Body).Decode(&q) != nil || len(q.Messages) == 0 {
		http.NotFound(w, r)
		return
	}
	input := len(strings.Fields(q.Messages[0].Content))
	output := 1 + int(rand.ExpFloat64()*meanAnswer)
	left, early := p.take(float64(input + output))
	if !p.silent {
		w.Header().Set("X-Ratelimit-Limit-Tokens", fmt.Sprint(providerQuota))
		w.Header().Set("X-Ratelimit-Remaining-Tokens", fmt.Sprint(int(left)))
	}
	if early > 0 {
		w.Header().Set("Retry-After", fmt.Sprint(math.Ceil(early)))
		http.Error(w, `{"error":{"message":"`+rejection+`"}}`, http.StatusTooManyRequests)
		return
	}
	task.Sleep(r.Context(), 100*time.Millisecond+rand.N(200*time.Millisecond))
	format := "%s"
	if q.Stream {
		format = "data: %s\n\ndata: [DONE]\n\n"
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprint(w, `data: {"choices":[{"delta":{"content":"abc"}}]}`+"\n\n")
		_ = http.NewResponseController(w).Flush() // the caller may have gone
	}
	task.Sleep(r.Context(), time.Duration(output)*3*time.Millisecond)
	fmt.Fprintf(w, format, fmt.Sprintf(`{"choices":[],"usage":{"prompt_tokens":%d,"completion_tokens":%d}}`, input, output))
}

// rejection tells the provider's 429 from that of a pool.
const rejection = "the quota of the provider is used up"
