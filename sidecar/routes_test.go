package sidecar_test

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/sidecar"
)

func manyProviders(w *world, s *sidecar.Settings) {
	for _, name := range []string{"anthropic", "gemini", "cohere", "voyage"} {
		s.Models = append(s.Models, name+"="+w.URL)
	}
}

// limitTo gives the agent one limit, which assumes nothing.
func (w *world) limitTo(limit string) {
	var p client.Policy
	w.check(json.Unmarshal([]byte(`{"name":"a","limits":[`+limit+`]}`), &p))
	must(w.cl.Policies.Put(w.t.Context(), p))
}

// The answers have the forms in the types of the providers' clients.
func TestAnAnswerThatStatesItsUsageIsBilledUnderAPlainBudget(t *testing.T) {
	const (
		command  = `{"model":"command-a-03-2025",`
		billed   = `{"billed_units":{"input_tokens":2000.0,"output_tokens":500.0},"tokens":{"input_tokens":2500,"output_tokens":510}}`
		luna     = `{"model":"gpt-6-luna","input":"Hello",`
		response = `{"id":"resp_1","status":"completed","service_tier":"default","usage":{"input_tokens":100000,"output_tokens":20000}}`
		rerank   = `"query":"tides","documents":["The moon."]}`
	)
	inBoth(t, setup{settings: manyProviders}, func(_ *testing.T, w *world) {
		w.limitTo(strings.Replace(dollars("50", ""), "strict", "eventual", 1))
		var thousandths rating.Nano
		for _, c := range []struct {
			path, body, answer string
			cost               rating.Nano
		}{
			{
				"/openai/v1/decisions", luna + `"questions":[{"type":"predicate","instructions":"Is it polite?"}]}`,
				`{"answers":[],"model":"gpt-6-luna","usage":{"input_tokens":100000,"output_tokens":2000,"total_tokens":102000}}`, 10,
			},
			{
				"/gemini/v1beta/decisions", `{"model":"gemini-decision-2","input":"Hello","questions":{"a":{"type":"noul","instructions":"Polite?"}}}`,
				`{"usage":{"total_input_tokens":100000,"total_tokens":100000}}`, 10,
			},
			{"/cohere/v2/chat", command + `"messages":[]}`, `{"message":{"role":"assistant"},"usage":` + billed + `}`, 10},
			{
				"/cohere/v2/chat", command + `"messages":[],"stream":true}`,
				"event: content-delta\n" + `data: {"type":"content-delta","delta":{"message":{"content":{"text":"Hello"}}}}` + "\n\n" +
					"event: message-end\n" + `data: {"delta":{"finish_reason":"COMPLETE","usage":` + billed + `},"type":"message-end"}` + "\n\n", 10,
			},
			{"/cohere/v1/chat", command + `"message":"Hello"}`, `{"text":"Hello","meta":` + billed + `}`, 10},
			{
				"/cohere/v1/chat", command + `"message":"Hello","stream":true}`,
				`{"event_type":"text-generation","text":"Hello"}` + "\n" +
					`{"event_type":"stream-end","response":{"text":"` + strings.Repeat("a", 20_000) + `","meta":` + billed + "}}\n", 10,
			},
			{
				"/cohere/v2/embed", `{"model":"embed-v4.0","texts":["a"],"images":["data:image/png;base64,AAAA"]}`,
				`{"meta":{"billed_units":{"input_tokens":100000,"images":1,"image_tokens":100000}}}`, 12 + 47,
			},
			{"/cohere/v2/parse", `{"model":"parse-v5.1","document":{}}`, `{"pages":[],"meta":{"billed_units":{"pages":1}}}`, 1},
			{"/cohere/v1/summarize", command + `"text":"The moon pulls the sea."}`, `{"id":"1","summary":"Tides.","meta":` + billed + `}`, 10},
			{"/cohere/v2/rerank", `{"model":"rerank-v3.5",` + rerank, `{"results":[],"meta":{"billed_units":{"search_units":3}}}`, 6},
			{"/voyage/v1/rerank", `{"model":"rerank-2.5",` + rerank, `{"data":[],"usage":{"total_tokens":100000}}`, 5},
			{"/openai/v1/responses", luna + `"background":true,"background_options":{"completion_window":"2h"}}`, response, 14},
			{"/openai/v1/responses", luna + `"background_options":{"completion_window":"8h"},"background":true}`, response, 12},
			{"/openai/v1/responses", luna + `"background_options":{"completion_window":"8h"}}`, response, 20},
			{"/openai/v1/responses", luna + `"tools":[{"type":"clock"},{"type":"programmatic_tool_calling"},{"type":"video_read"}]}`, response, 20},
			{
				"/gemini/v1beta/models/gemini-3.8-flash:generateContent", `{"contents":[],"tools":[{"googleSearch":{}}]}`,
				`{"candidates":[{"groundingMetadata":{"webSearchQueries":["a"],"imageSearchQueries":["a","b"]}}],` +
					`"usageMetadata":{"promptTokenCount":2000}}`, 3 + 3*14,
			},
		} {
			w.answerWith(func(out http.ResponseWriter, _ *http.Request) {
				if strings.HasPrefix(c.answer, "event:") {
					out.Header().Set("Content-Type", "text/event-stream")
				}
				_, _ = io.WriteString(out, c.answer)
			})
			w.send(http.StatusOK, http.MethodPost, c.path, c.body)
			thousandths += c.cost
			w.owes(thousandths)
		}
		for _, item := range must(w.cl.Usage.Statement(w.t.Context(), "a", client.StatementOptions{})).Items {
			if strings.Contains(item.Model, "estimated") {
				w.t.Errorf("the bill has %s", item.Model)
			}
		}
		w.send(http.StatusPaymentRequired, http.MethodPost, "/voyage/v1/chat", command+`"message":"Hello"}`)
	})
}

func TestAClassificationCostsOneRequestForEachText(t *testing.T) {
	const classify = "/cohere/v1/classify"
	texts := func(model string, n int) string {
		return `{"model":"` + model + `","inputs":[` + strings.Repeat(`"Buy now",`, n-1) + `"Hello"]}`
	}
	inBoth(t, setup{settings: manyProviders}, func(_ *testing.T, w *world) {
		w.limitTo(dollars("0.01", ""))
		must(w.cl.Prices.Put(w.t.Context(), client.Price{Model: "spam-ft", Currency: "USD", PerRequest: rating.Unit / 500}))
		w.say(`{"id":"1","classifications":[],"meta":{"billed_units":{"classifications":3}}}`)
		w.send(http.StatusPaymentRequired, http.MethodPost, classify, texts("spam-ft", 6))
		w.send(http.StatusPaymentRequired, http.MethodPost, classify, texts("embed-english-v3.0", 3))
		w.send(http.StatusOK, http.MethodPost, classify, texts("spam-ft", 3))
		w.owes(6)
	})
}

func TestASummaryWithoutAModelCostsAsMuchAsAnUnknownRoute(t *testing.T) {
	inBoth(t, setup{settings: manyProviders}, func(_ *testing.T, w *world) {
		w.say(`{"id":"1","summary":"Tides.","meta":{"billed_units":{"input_tokens":2000,"output_tokens":400}}}`)
		w.limitTo(dollars("5", ""))
		w.send(http.StatusPaymentRequired, http.MethodPost, "/cohere/v1/summarize", `{"text":"The moon."}`)
		w.limitTo(dollars("5", assume))
		w.send(http.StatusOK, http.MethodPost, "/cohere/v1/summarize", `{"text":"The moon."}`)
		w.owes(30)
	})
}

func TestAStrictLimitCoversWhatARequestOnlyRefersTo(t *testing.T) {
	const (
		gemini = "/gemini/v1beta/models/gemini-3.8-flash:generateContent"
		story  = `{"contents":[],"generationConfig":{"maxOutputTokens":10},`
		claude = `{"model":"claude-haiku-4-5","max_tokens":10,"messages":[],`
	)
	documents := func(n, size int) string {
		return `{"model":"rerank-v3.5","documents":[` + strings.Repeat(`"`+strings.Repeat("a", size)+`",`, n-1) + `"a"],"query":"tides"}`
	}
	inBoth(t, setup{settings: manyProviders}, func(_ *testing.T, w *world) {
		w.limitTo(dollars("0.005", ""))
		w.say(`{"totalTokens":10,"input_tokens":10,"usage":{"input_tokens":1}}`)
		for _, c := range []struct {
			path, body string
			status     int
		}{
			{gemini, story + `"cachedContent":"cachedContents/1"}`, http.StatusOK},
			{gemini, story + `"continuationToken":"b3BhcXVl"}`, http.StatusPaymentRequired},
			{"/anthropic/v1/messages", claude + `"thread":{"type":"create"}}`, http.StatusOK},
			{"/anthropic/v1/messages", claude + `"thread":{"type":"continue","previous_message_id":"msg_1"}}`, http.StatusPaymentRequired},
			{"/cohere/v1/chat", `{"model":"command-a-03-2025","max_tokens":10,"conversation_id":"1"}`, http.StatusPaymentRequired},
			{"/openai/v1/decisions", `{"model":"gpt-6-luna","input":[{"content":[{"type":"input_json","data":{}}]}],"questions":[{}]}`, http.StatusOK},
			{"/cohere/v2/rerank", documents(201, 1), http.StatusPaymentRequired},
			{"/cohere/v2/rerank", documents(102, 496), http.StatusPaymentRequired},
			{"/cohere/v2/rerank", documents(200, 495), http.StatusOK},
		} {
			w.send(c.status, http.MethodPost, c.path, c.body)
		}
	})
}

func TestAnAliasReservesThePriceOfTheModelThatLastAnswered(t *testing.T) {
	// At $5 for a million tokens, the longest answer costs $0.05, and at $25, it costs $0.25.
	const long = `{"model":"claude-haiku-4-5","max_tokens":10000,"messages":[]}`
	short := strings.Replace(long, "10000", "10", 1)
	inBoth(t, setup{settings: manyProviders}, func(_ *testing.T, w *world) {
		w.limitTo(dollars("0.2", ""))
		w.say(`{"model":"claude-opus-4-7","usage":{"input_tokens":1000}}`)
		w.send(http.StatusOK, http.MethodPost, "/anthropic/v1/messages", long)
		w.owes(5)
		w.send(http.StatusPaymentRequired, http.MethodPost, "/anthropic/v1/messages", long)

		w.say(`{"model":"claude-haiku-4-5","usage":{"input_tokens":1000}}`)
		w.send(http.StatusOK, http.MethodPost, "/anthropic/v1/messages", short)
		w.owes(6)
		w.send(http.StatusOK, http.MethodPost, "/anthropic/v1/messages", long)
	})
}
