package sidecar_test

import (
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
)

func TestTheHoldOfAResponseInTheBackgroundLastsADay(t *testing.T) {
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		w.answerWith(func(out http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(out, `{"id":"r1","status":"queued","usage":null}`)
		})
		w.do(http.MethodPost, "/openai/v1/responses", "a", `{"model":"m","input":"Hello","background":true}`)
		holds := must(w.cl.Holds.List(t.Context(), "a", client.ListOptions{})).Holds
		if len(holds) != 1 || time.Until(time.UnixMilli(int64(holds[0].ExpiresAt))) < 23*time.Hour {
			t.Errorf("the holds are %+v", holds)
		}
	})
}
