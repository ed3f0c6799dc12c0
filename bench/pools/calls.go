package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"
)

const (
	modelName    = "tiny"
	embedderName = "embedder"
	maxTokens    = 2000
)

// prompt is one call. Its seed determines the words and the answer.
type prompt struct {
	agent  string
	words  int
	stream bool
	seed   uint32
	embeds bool
}

// answer is what a caller has observed.
type answer struct {
	firstToken time.Duration
	tokens     int // of input and output
	err        error
}

var httpClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 32}}

func (p prompt) body() string {
	random := rand.New(rand.NewPCG(uint64(p.seed), 0))
	var text strings.Builder
	for range p.words {
		text.WriteString(" " + word(random.IntN(len(letters))))
	}
	if p.embeds {
		return fmt.Sprintf(`{"model":%q,"input":%q}`, embedderName, text.String())
	}
	var stream string
	if p.stream {
		stream = `"stream":true,"stream_options":{"include_usage":true},`
	}
	return fmt.Sprintf(`{"model":%q,"max_tokens":%d,"temperature":1,"top_p":1,"seed":%d,%s"messages":[{"role":"user","content":%q}]}`,
		modelName, maxTokens, p.seed/2, stream, text.String())
}

// ask makes a call without retries. generated receives the output as it arrives, in tokens.
func ask(ctx context.Context, base string, p prompt, generated func(tokens int)) (a answer) {
	route := "/v1/chat/completions"
	if p.embeds {
		route = "/v1/embeddings"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, base+route, strings.NewReader(p.body()))
	if err != nil {
		return answer{err: err}
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("X-Clawd-Agent", p.agent)
	began := time.Now()
	resp, err := httpClient.Do(req)
	if err != nil {
		return answer{err: err}
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(resp.Body) // the status is the error
		return answer{err: fmt.Errorf("%s: %s", resp.Status, text)}
	}
	streamed := 0
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() {
		line := bytes.TrimPrefix(lines.Bytes(), []byte("data: "))
		var last struct {
			Usage struct {
				Input  int `json:"prompt_tokens"`
				Output int `json:"completion_tokens"`
			}
		}
		switch {
		case bytes.Contains(line, []byte(`"prompt_tokens"`)) && json.Unmarshal(line, &last) == nil:
			a.tokens = last.Usage.Input + last.Usage.Output
			generated(last.Usage.Output - streamed)
		case bytes.Contains(line, []byte(`ab"`)):
			streamed++
			generated(1)
		default:
			continue
		}
		a.firstToken = cmp.Or(a.firstToken, time.Since(began))
	}
	if a.err = lines.Err(); a.err == nil && a.tokens == 0 {
		a.err = errors.New("the answer has no usage")
	}
	return a
}
