package sidecar

import (
	"regexp"
	"strings"

	"github.com/openclaw/clawd/internal/format/jsonlex"
	"github.com/openclaw/clawd/ratelimit"
)

// This file reads the interface of Cohere. Other servers use paths such as /chat and /generate for
// other interfaces, so only the upstream selects these readers. Most providers have copied /rerank.

var cohereRoute = regexp.MustCompile(`/v[12]/(chat|generate|embed|parse|classify|summarize)$`)

// Cohere bills a reranking by queries. A query covers 100 documents, and a document counts once for
// each 500 tokens that it has together with the query.
const documentsPerQuery, tokensPerDocument = 100, 500

// ownEndpoint returns the endpoint of a route that only some providers have.
func (d *dialect) ownEndpoint(path string) (endpoint, bool) {
	path = strings.ToLower(cleanPath(path))
	if strings.HasSuffix(path, "/rerank") && !d.openAI {
		return endpoint{cost: metered, read: readRerank}, true
	}
	m := cohereRoute.FindStringSubmatch(path)
	switch {
	case m == nil || !d.cohere:
		return endpoint{}, false
	case m[1] == "embed":
		return endpoint{cost: metered, read: readCohereEmbedding}, true
	case m[1] == "parse":
		return endpoint{cost: metered, read: readCoherePage}, true
	case m[1] == "classify":
		return endpoint{cost: metered, read: readCohereClassification}, true
	case m[1] == "summarize":
		return endpoint{cost: metered, read: readCohereSummary}, true
	}
	return endpoint{cost: metered, read: readCohereChat}, true
}

// readCohereChat reads a chat of either version, or a generation.
func readCohereChat(r *request) {
	r.added = templateTokens
	r.pruned = true // Cohere bills fewer tokens than the model reads
	r.members(func(name []byte) {
		switch string(name) {
		case "model":
			r.readModel()
		case "stream":
			r.stream = r.present()
		case "messages":
			r.content()
		case "message", "prompt", "preamble", "chat_history", "tool_results":
			r.expects.lateUsage = true // of version 1, whose last event repeats the whole chat
			r.plain()
		case "tools", "documents":
			r.added += toolTokens
			r.plain()
		case "max_tokens":
			r.readMaximum()
		case "num_generations":
			r.readChoices()
		case "thinking":
			r.readThinking()
		case "conversation_id", "preset":
			r.readReference()
		case "connectors":
			if r.present() {
				r.unbounded(`with "connectors", the provider can add any input: remove that member`)
			}
		}
	})
	r.lowerable("", "max_tokens")
}

func readCohereEmbedding(r *request) {
	r.call.NoOutput = true
	r.members(func(name []byte) {
		switch string(name) {
		case "model":
			r.readModel()
		case "texts", "inputs":
			r.content()
		case "images":
			r.readImages()
		}
	})
	r.call.ImageTokens = r.images > 0
}

// readCoherePage reads a request to parse the image of one page.
func readCoherePage(r *request) {
	r.members(func(name []byte) {
		if string(name) == "model" {
			r.readModel()
		}
	})
	r.attached = len(r.body)
	r.call.NoOutput = true
	r.call.Images = 1
	r.expects.units.Images = 1
}

// readCohereSummary reads a request for a summary, which cannot state a maximum output.
func readCohereSummary(r *request) {
	r.added = templateTokens
	r.pruned = true
	r.members(func(name []byte) {
		switch string(name) {
		case "model":
			r.readModel()
		case "text", "additional_command":
			r.plain()
		}
	})
	if r.call.Model == "" {
		r.treatAsUnknown(`Cohere chooses the model of this summary, so its price is unknown: set "model"`)
	}
}

// readCohereClassification reads a request that labels texts. Each text counts as one request.
func readCohereClassification(r *request) {
	r.call.NoOutput = true
	r.members(func(name []byte) {
		switch string(name) {
		case "model":
			r.readModel()
		case "inputs":
			r.s.Array(func() {
				r.plain()
				r.call.Requests = min(r.call.Requests+1, ratelimit.MaxChoices)
			})
		case "preset":
			if r.present() {
				r.unbounded(`with "preset", the provider can add any input: remove that member`)
			}
		}
	})
	// The price of an embedding model is for its tokens, which Cohere does not bill here.
	if r.call.Model == "" || strings.HasPrefix(r.call.Model, "embed-") {
		r.treatAsUnknown("the price of this classification is unknown: name a fine-tuned model, and set its price for a request")
	}
}

// readRerank reads a request that sorts documents. The model reads the query once with each of them.
func readRerank(r *request) {
	var query int
	var documents jsonlex.Scanner
	r.call.NoOutput = true
	r.members(func(name []byte) {
		switch string(name) {
		case "model":
			r.readModel()
		case "query":
			query = r.sizeOfText()
		case "documents":
			documents = r.s
		}
	})
	var sent, counted int64
	r.s = documents
	r.s.Array(func() {
		sent++
		counted += int64(max(query+r.sizeOfText()-1, 0)/tokensPerDocument + 1)
	})
	repeated := min(int64(query)*max(sent-1, 0), ratelimit.MaxTokens/2)
	r.text += int(repeated)
	r.added += repeated
	r.call.Requests = min((counted+documentsPerQuery-1)/documentsPerQuery, ratelimit.MaxChoices)
}

// sizeOfText is plain, and returns the bytes that it has added to the prompt.
func (r *request) sizeOfText() int {
	before := r.text
	r.plain()
	return r.text - before
}
