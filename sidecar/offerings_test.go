package sidecar_test

import (
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/standalone"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/sidecar"
)

const (
	advised = `{"model":"claude-haiku-4-5","max_tokens":9,"tools":[{"type":"advisor_20260301","model":"claude-opus-4-7"}]}`
	advice  = `{"usage":{"input_tokens":1000,"iterations":[{"input_tokens":1000},{"model":"claude-opus-4-7","input_tokens":2000}]}}`

	batches = "/openai/v1/messages/batches"
	batch   = `{"requests":[{"params":{"model":"m","max_tokens":500}},{"params":{"model":"m","max_tokens":500}}]}`
)

func (w *world) assumeUnder(amount string) {
	var p client.Policy
	w.check(json.Unmarshal([]byte(`{"name":"a","limits":[`+dollars(amount, assume)+`]}`), &p))
	must(w.cl.Policies.Put(w.t.Context(), p))
}

func (w *world) say(answer string) {
	w.answerWith(func(out http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(out, answer) })
}

func TestCallsBesideChatsAreCappedAndBilled(t *testing.T) {
	embedding := `{"embeddings":{"values":[` + strings.Repeat("0.1,", 5000) + `0],"statistics":{"token_count":10000}}}`
	inBoth(t, setup{}, func(_ *testing.T, w *world) {
		w.assumeUnder("50")
		var thousandths rating.Nano
		for _, c := range []struct {
			path, body, answer string
			cost               rating.Nano
		}{
			{"/messages", advised, advice, 11},
			{"/ocr", `{"model":"mistral-ocr-latest"}`, `{"pages":[],"usage_info":{"pages_processed":1000}}`, 4000},
			{"/ocr", `{"model":"mistral-ocr-latest","pages":[0,1],"bbox_annotation_format":{}}`, `{"usage_info":{"pages_processed":2}}`, 10},
			{"/models/text-embedding-005:predict", `{"instances":[{"content":"a"}]}`, `{"predictions":[` + embedding + "," + embedding + `]}`, 2},
			{"/models/veo-3.1-lite-generate-001:predictLongRunning", `{"instances":[{}],"parameters":{"sampleCount":2,"durationSeconds":4}}`, `{}`, 640},
			{"/vector_stores", `{}`, `{}`, 0},
			{"/vector_stores/1/search", `{"query":"a"}`, embedding, 10},
			{"/deployments/1/run", "", `{}`, 10},
			{"/new", `{"model":"claude-haiku-4-5","text":"` + strings.Repeat("word", 1000) + `"}`, embedding, 11},
		} {
			w.say(c.answer)
			w.send(http.StatusOK, http.MethodPost, "/openai/v1"+c.path, c.body)
			thousandths += c.cost
			w.owes(thousandths)
		}
		w.counted(`clawd_sidecar_uncapped_calls_total{upstream="openai"} 4`)
		w.send(http.StatusPaymentRequired, http.MethodPost, "/openai/v1/fine-tunes", `{}`)
		w.send(http.StatusPaymentRequired, http.MethodPost, "/openai/model-invocation-job", `{}`)

		w.assumeUnder("1")
		w.send(http.StatusPaymentRequired, http.MethodPost, "/openai/v1/deployments", `{}`)
		w.send(http.StatusPaymentRequired, http.MethodPost, "/openai/v1/vector_stores", `{}`)
		w.send(http.StatusPaymentRequired, http.MethodDelete, "/openai/v1/deployments", `{}`, "X-HTTP-Method-Override", "POST")
		w.send(http.StatusOK, http.MethodPost, "/openai/v1/deployments/1/stop", `{}`)
		w.send(http.StatusOK, http.MethodDelete, "/openai/v1/deployments/1", `{"force":true}`)
	})
}

func TestABatchCostsWhatItsResultsState(t *testing.T) {
	const failed = `{"result":{"type":"errored"}}` + "\n"
	succeeded := `{"result":{"type":"succeeded","message":{"content":"` + strings.Repeat("a", 9000) + `","usage":{"input_tokens":7,"output_tokens":3}}}}`
	inBoth(t, setup{}, func(_ *testing.T, w *world) {
		w.capAt(100, "strict")
		var tokens int64
		for i, c := range []struct {
			results string
			cost    int64
		}{{succeeded, 1001}, {failed + failed, 0}, {failed + succeeded, 10}, {succeeded + "\r\n" + succeeded, 20}} {
			id := "B" + strconv.Itoa(i) // Results under the ID of an earlier batch would correct the estimate of that batch.
			var ended, deleted atomic.Bool
			w.answerWith(func(out http.ResponseWriter, r *http.Request) {
				switch {
				case r.Method == http.MethodDelete:
					deleted.Store(true)
				case deleted.Load():
					out.WriteHeader(http.StatusNotFound)
				case !ended.Load():
					_, _ = io.WriteString(out, `{"id":"`+id+`","processing_status":"in_progress"}`)
				case strings.HasSuffix(r.URL.Path, "/"+id+"/results"):
					_, _ = io.WriteString(out, c.results)
				default:
					_, _ = io.WriteString(out, `{"id":"`+id+`","processing_status":"ended"}`)
				}
			})
			w.send(http.StatusOK, http.MethodPost, batches, batch)
			ended.Store(true)
			w.send(http.StatusOK, http.MethodDelete, batches+"/"+id, "")
			tokens += c.cost
			w.charged("a", tokens)
		}
		w.owes(rating.Nano(tokens))
	})
}

// otherSidecar returns the world as the programs of a further sidecar see it.
func (w *world) otherSidecar() *world {
	other := *w
	settings := sidecar.Settings{Models: []string{"openai=" + w.URL + "/base", "elsewhere=" + w.URL}}
	other.alone = must(standalone.Open(w.t.Context(), standalone.Options{Settings: settings, Client: w.cl, HoldTimeout: time.Minute, Addr: anyPort}))
	other.url = "http://" + other.alone.Addr()
	w.t.Cleanup(func() { w.check(other.stopSidecar(time.Minute)) })
	return &other
}

// endBatch shows the results only to requests with the query "ended", so that the sidecar which has sent the batch does not find them.
func (w *world) endBatch(results string) {
	w.answerWith(func(out http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.RawQuery != "ended":
			_, _ = io.WriteString(out, `{"id":"B1","processing_status":"in_progress"}`)
		case strings.HasSuffix(r.URL.Path, "/results"):
			_, _ = io.WriteString(out, results)
		default:
			_, _ = io.WriteString(out, `{"id":"B1","processing_status":"ended"}`)
		}
	})
}

func resultOf(model string) string {
	return `{"result":{"type":"succeeded","message":{"model":"` + model + `","usage":{"input_tokens":7,"output_tokens":13}}}}` + "\n"
}

func TestABatchThatOutlivesItsSidecarIsCorrectedOnce(t *testing.T) {
	inBoth(t, setup{}, func(_ *testing.T, w *world) {
		w.capAt(100, "strict")
		result, first := resultOf("m-1"), w.otherSidecar()
		w.endBatch("")
		first.send(http.StatusOK, http.MethodPost, batches, batch)
		w.check(first.stopSidecar(time.Minute))
		for _, part := range []string{result, result + strings.TrimSuffix(result, "3}}}}\n")} {
			w.endBatch(part)
			w.send(http.StatusOK, http.MethodGet, batches+"/B1/results?ended", "")
			w.owes(1001)
		}
		w.endBatch(result + result)
		third := w.otherSidecar()
		third.send(http.StatusOK, http.MethodGet, "/elsewhere/v1/messages/batches/B1?ended", "")
		w.owes(1001)
		for _, reader := range []*world{w, w, third} {
			reader.send(http.StatusOK, http.MethodGet, batches+"/B1/results?ended", "")
			w.owes(40)
			w.charged("a", 40)
		}
	})
}

func TestAnotherSidecarSettlesAnOpenBatchByTheModelsOfItsResults(t *testing.T) {
	inBoth(t, setup{}, func(_ *testing.T, w *world) {
		w.capAt(100, "strict")
		must(w.cl.Prices.Put(w.t.Context(), client.Price{Model: "dear", Currency: "USD", OutputPerMillion: 10_000 * rating.Unit}))
		first := w.otherSidecar()
		w.endBatch(resultOf("m") + resultOf("dear"))
		first.send(http.StatusOK, http.MethodPost, batches, batch)
		w.send(http.StatusOK, http.MethodDelete, batches+"/B1?ended", "")
		w.check(first.stopSidecar(time.Minute))
		w.check(first.alone.Unrecorded())
		w.owes(150)
		w.charged("a", 40)
	})
}

func TestOldAndNewClientsOfTogetherShareABaseURL(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{inNode: true, settings: func(w *world, s *sidecar.Settings) { s.Models = []string{"together=" + w.URL} }})
	for added, want := range map[string]string{"/models": "/v1/models ", "/v1/models": "/v1/models ", "/v2/videos/1": "/v2/videos/1 "} {
		if got := w.send(http.StatusOK, http.MethodGet, "/together/v1"+added, ""); !strings.HasPrefix(got, want) {
			t.Errorf("%s arrives as %s", added, got)
		}
	}
}
