package modelcall

import (
	"bytes"
	"math"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/internal/format/jsonlex"
	"github.com/openclaw/clawd/rating"
)

// Answer is what clawd reads of a whole answer, or of one event of a stream. The members that the interfaces use for usage
// do not collide, and compatible servers mix them, so one type reads them all. Its slices point into the text.
type Answer struct {
	ID, Model, Status   []byte
	Tier, Speed, Region []byte
	Usage               rating.Usage
	Cost                StatedCost
	Tools               ToolCount
	Queries             uint64 // that a reranking or a classification is billed for
	Stated              bool   // usage has tokens
	Zeros               bool   // it reports usage, but no token
	NoChoices           bool   // it has an empty list of choices
	Failed              bool   // it reports an error
	Finished            bool   // the model has ended, so that at most the usage follows
	Last                bool   // it is the event that ends a stream
	Search              bool   // it is the event that ends a web search
	Generated           int    // bytes that an event adds: text, reasoning, and names and arguments of tools
}

// ParseAnswer reads a whole answer, or one event of a stream.
func ParseAnswer(text []byte) (a Answer) {
	s := &jsonlex.Scanner{Data: text}
	var kind []byte
	var delta, block int
	var atDelta jsonlex.Scanner
	s.Object(func(name []byte) {
		switch string(name) {
		case "type", "event_type":
			kind = s.Text()
		case "delta", "generation", "outputText":
			atDelta = *s
			delta = generatedBytes(s)
		case "content_block":
			block = generatedBytes(s)
		case "choices":
			a.readChoices(s)
		default:
			a.ReadMember(s, name)
		}
	})
	if !bytes.HasSuffix(kind, []byte("audio.delta")) {
		a.Generated += delta
	}
	switch string(kind) {
	case "content_block_start":
		a.Generated += block
	case "content_block_stop", "response.output_item.done", "message_delta":
		a.Finished = true
	case "response.web_search_call.completed":
		a.Search = true
	case "message-end": // of Cohere
		a.readEnd(atDelta)
	case "error":
		a.Failed = true
	case "response.failed":
		a.Failed, a.Last = true, true
	case "message_stop", "response.completed", "response.incomplete", "interaction.completed", "interaction.complete":
		a.Last = true
	case "":
		a.Last = string(bytes.TrimSpace(text)) == "[DONE]"
	}
	return a
}

func (a *Answer) readChoices(s *jsonlex.Scanner) {
	a.NoChoices = s.Peek() == '['
	s.Array(func() {
		a.NoChoices = false
		s.Object(func(name []byte) {
			switch string(name) {
			case "delta", "text":
				a.Generated += generatedBytes(s)
			case "finish_reason":
				a.Finished = len(s.Text()) > 0
			case "usage":
				a.readUsage(s)
			}
		})
	})
}

// AnswerInHeaders returns the usage that the headers of an invocation on Bedrock state.
func AnswerInHeaders(header func(name string) string) (a Answer) {
	var t tokens
	for name, n := range map[string]*uint64{
		"Input": &t.input, "Output": &t.u.OutputTokens, "Cache-Read-Input": &t.read, "Cache-Write-Input": &t.written,
	} {
		if value, err := strconv.ParseUint(header("X-Amzn-Bedrock-"+name+"-Token-Count"), 10, 40); err == nil {
			*n = value
		}
	}
	a.Tier = []byte(header("X-Amzn-Bedrock-Service-Tier"))
	a.state(t.usage())
	return a
}

// ReadMember reads a member if the price of the call depends on it.
func (a *Answer) ReadMember(s *jsonlex.Scanner, name []byte) {
	switch string(name) {
	case "model", "modelVersion":
		a.Model = s.Text()
	case "id":
		a.ID = s.Text()
	case "status":
		a.Status = s.Text()
	case "service_tier":
		a.Tier = s.Text()
	case "serviceTier":
		s.Object(func([]byte) { a.Tier = s.Text() })
	case "predictions":
		a.readPredictions(s)
	case "usage", "usage_info", "amazon-bedrock-invocationMetrics":
		a.readUsage(s)
	case "meta":
		a.readMeta(s)
	case "usageMetadata":
		a.readGeminiUsage(s)
	case "candidates":
		a.readCandidates(s)
	case "stopReason":
		a.Finished = true
	case "prompt_eval_count", "tokens_evaluated", "inputTextTokenCount": // of Ollama, llama.cpp and Titan
		a.state(rating.Usage{InputTokens: quantity(s)})
	case "eval_count", "tokens_predicted":
		a.state(rating.Usage{OutputTokens: quantity(s)})
	case "duration":
		a.Usage.Seconds = seconds(s)
	case "error":
		a.Failed = a.Failed || s.Peek() == '{' || len(s.Escaped()) > 0
	case "output":
		a.Tools.readOutput(s)
	case "tool_usage":
		a.Tools.readToolUsage(s)
	case "response", "thinking", "message", "x_groq", "metadata", "interaction":
		a.readEnvelope(s, name)
	}
}

// readEnvelope reads a member that wraps the answer or its usage. For Ollama, it has the generated text.
func (a *Answer) readEnvelope(s *jsonlex.Scanner, outer []byte) {
	switch {
	case s.Peek() == '"' && string(outer) != "message":
		a.Generated += generatedBytes(s)
	case s.Depth > 1: // such as the metadata that the program gave to a response
	default:
		s.Object(func(name []byte) {
			switch {
			case string(outer) == "metadata" && (string(name) != "usage" || s.Peek() != '{'):
			case string(outer) == "message" && (string(name) == "content" || string(name) == "thinking" || string(name) == "tool_calls"):
				a.Generated += generatedBytes(s)
			case string(name) != "interaction" && string(name) != "response" && string(name) != "message" && string(name) != "metadata":
				a.ReadMember(s, name)
			}
		})
	}
}

// state records usage. Each number is a total, so the largest counts.
func (a *Answer) state(u rating.Usage) {
	raiseUsage(&a.Usage, &u)
	a.Stated = a.Usage.InputTokens > 0 || a.Usage.OutputTokens > 0
}

func (a *Answer) readUsage(s *jsonlex.Scanner) {
	a.Zeros = s.Peek() == '{'
	var t tokens
	s.Object(func(name []byte) {
		switch string(name) {
		case "service_tier":
			a.Tier = s.Text()
		case "speed":
			a.Speed = s.Text()
		case "inference_geo":
			a.Region = s.Text()
		case "cost", "cost_in_usd_ticks", "cost_details", "is_byok":
			a.Cost.readMember(s, name)
		case "iterations":
			runs := readIterations(s)
			a.Tools.Runs = runs.IfSeveral()
			a.state(runs.Sum())
		case "billed_units":
			a.readBilledUnits(s, &t)
		default:
			t.readMember(s, name)
		}
	})
	a.state(t.usage())
	a.Zeros = a.Zeros && !a.Stated
}

// tokens are the members of one object of usage.
type tokens struct {
	u             rating.Usage
	prompt        uint64 // includes the tokens of the cache
	input         uint64 // excludes read and written
	read, written uint64
	total         uint64
}

func (t *tokens) readMember(s *jsonlex.Scanner, name []byte) {
	u := &t.u
	switch string(name) {
	case "prompt_tokens":
		raise(s, &t.prompt)
	case "input_tokens", "inputTokens", "inputTokenCount":
		raise(s, &t.input)
	case "completion_tokens", "output_tokens", "outputTokens", "outputTokenCount":
		raise(s, &u.OutputTokens)
	case "total_tokens":
		raise(s, &t.total)
	case "cache_read_input_tokens", "cacheReadInputTokens", "cacheReadInputTokenCount":
		raise(s, &t.read)
	case "cache_creation_input_tokens", "cacheWriteInputTokens", "cacheWriteInputTokenCount":
		raise(s, &t.written)
	case "prompt_cache_hit_tokens", "cached_tokens":
		raise(s, &u.CachedInputTokens)
	case "reasoning_tokens":
		raise(s, &u.ReasoningTokens)
	case "prompt_tokens_details", "input_tokens_details", "input_token_details", "cache_creation", "server_tool_use":
		readDetails(s, u, &u.AudioInputTokens, &u.ImageInputTokens)
	case "completion_tokens_details", "output_tokens_details", "output_token_details":
		readDetails(s, u, &u.AudioOutputTokens, &u.ImageOutputTokens)
	case "cacheDetails":
		s.Array(func() { readCacheDetail(s, u) })
	case "pages_processed": // a page of OCR is billed as an image
		raise(s, &u.Images)
	case "seconds", "prompt_audio_seconds":
		u.Seconds = seconds(s)
	default:
		t.readInteractionMember(s, name)
	}
}

func (t *tokens) usage() rating.Usage {
	u := t.u
	u.InputTokens = t.prompt
	if t.prompt == 0 {
		u.InputTokens = t.input + t.read + t.written
	}
	u.CachedInputTokens, u.CacheWriteTokens = max(u.CachedInputTokens, t.read), max(u.CacheWriteTokens, t.written)
	switch {
	case u.InputTokens == 0 && u.OutputTokens == 0: // some servers for embeddings state only the total
		u.InputTokens = t.total
	case t.total > u.InputTokens+u.OutputTokens: // xAI and Gemini count reasoning only in the total
		u.OutputTokens = t.total - u.InputTokens
	case t.total == 0 && u.ReasoningTokens > u.OutputTokens:
		u.OutputTokens += u.ReasoningTokens
	}
	return u
}

// readDetails reads the parts of the input or of the output.
func readDetails(s *jsonlex.Scanner, u *rating.Usage, audio, images *uint64) {
	s.Object(func(name []byte) {
		switch string(name) {
		case "cached_tokens":
			raise(s, &u.CachedInputTokens)
		case "cache_write_tokens":
			raise(s, &u.CacheWriteTokens)
		case "cache_write_tokens_details":
			readDetails(s, u, audio, images)
		case "ephemeral_1h_input_tokens", "ttl_12h_tokens":
			raise(s, &u.CacheWriteHourTokens)
		case "reasoning_tokens", "thinking_tokens":
			raise(s, &u.ReasoningTokens)
		case "audio_tokens":
			raise(s, audio)
		case "image_tokens":
			raise(s, images)
		case "web_search_requests":
			raise(s, &u.Searches)
		}
	})
}

// readCacheDetail reads how many tokens Bedrock has written to its cache with one lifetime.
func readCacheDetail(s *jsonlex.Scanner, u *rating.Usage) {
	var long bool
	var n uint64
	s.Object(func(name []byte) {
		switch string(name) {
		case "ttl":
			long = string(s.Text()) == "1h"
		case "inputTokens":
			raise(s, &n)
		}
	})
	if long {
		u.CacheWriteHourTokens = n
	}
}

// quantities returns the numbers of a usage that an answer can state.
func quantities(u *rating.Usage) [13]*uint64 {
	return [...]*uint64{
		&u.InputTokens, &u.OutputTokens, &u.CachedInputTokens, &u.ReasoningTokens, &u.CacheWriteTokens, &u.CacheWriteHourTokens,
		&u.AudioInputTokens, &u.AudioOutputTokens, &u.ImageInputTokens, &u.ImageOutputTokens, &u.Seconds, &u.Searches, &u.Images,
	}
}

func raiseUsage(u, to *rating.Usage) {
	others := quantities(to)
	for i, n := range quantities(u) {
		*n = max(*n, *others[i])
	}
}

func quantity(s *jsonlex.Scanner) uint64 {
	n, _ := s.Count(rating.MaxQuantity)
	return n
}

// seconds reads a duration, and rounds it up.
func seconds(s *jsonlex.Scanner) uint64 {
	value := s.Skip()
	n, err := strconv.ParseFloat(strings.Trim(string(value[:min(len(value), jsonlex.MaxText)]), `"`), 64)
	if err != nil || n <= 0 || math.IsNaN(n) {
		return 0
	}
	return uint64(math.Ceil(min(n, rating.MaxQuantity)))
}

// raise reads a number of tokens, which a provider may state under several names.
func raise(s *jsonlex.Scanner, n *uint64) { *n = max(*n, quantity(s)) }

// generatedBytes returns the generated bytes in a part of an event.
func generatedBytes(s *jsonlex.Scanner) int {
	total, thought := 0, 0
	switch s.Peek() {
	case '[':
		s.Array(func() { total += generatedBytes(s) })
	case '{':
		s.Object(func(name []byte) {
			switch string(name) {
			case "role", "id", "type", "object", "signature", "data", "encrypted_content", "finish_reason", "stop_reason", "stop_sequence",
				"thoughtSignature", "redactedContent":
			case "reasoning", "reasoning_content", "reasoning_details", "thinking":
				thought = max(thought, generatedBytes(s)) // one text under several names
			default:
				total += generatedBytes(s)
			}
		})
	default:
		return jsonlex.DecodedLen(s.Escaped())
	}
	return total + thought
}
