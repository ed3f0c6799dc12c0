package service

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// Two agents make the same calls, a fifth faster than their limits allow. Each call lasts a second.
func TestAShadowLimitReportsWhatEnforcementDenies(t *testing.T) {
	const rate = `"capacity":5,"refill_rate":5,"interval_seconds":1`
	for _, limits := range []string{
		rate,
		`"limits":[{"name":"a",` + rate + `}]`,
		`"limits":[{"name":"a","unit":"requests","scope":"group",` + rate + `},{"name":"b","capacity":60,"refill_rate":3,"interval_seconds":1}]`,
		`"limits":[{"name":"a","unit":"concurrency","capacity":5}]`,
		`"limits":[{"name":"a","capacity":150,"window":{"unit":"day"}}]`,
	} {
		for _, route := range []string{"consume", "reservations"} {
			if route == "consume" && strings.Contains(limits, "concurrency") {
				continue
			}
			synctest.Test(t, func(t *testing.T) {
				u := newVirtualUser(t, thousandAnHour)
				u.send(201, "PUT policies/enforced", `{`+limits+`}`)
				u.send(201, "PUT policies/trial", `{"shadow":true,`+limits+`}`)
				denied, reported := countAnswers(u, "enforced/"+route, `"allowed":false`), countAnswers(u, "trial/"+route, `"shadow_denied":true`)
				x := u.explanation("trial", "")
				if denied == 0 || reported != denied || x.State.Consumed != 180 || !strings.Contains(fmt.Sprint(x.Why), "would have denied") {
					t.Errorf("%s, %s: %d denied, %d reported, %d consumed: %v", route, limits, denied, reported, x.State.Consumed, x.Why)
				}
			})
		}
	}
}

func countAnswers(u restUser, path, text string) (n int) {
	var open [6]struct{ ID string }
	for i := range 180 {
		slot := &open[i%len(open)]
		if slot.ID != "" {
			u.send(200, "POST reservations/"+slot.ID+"/settle", `{"tokens":1}`)
		}
		slot.ID = ""
		body := u.exchange(http.MethodPost, "/v1/agents/"+path, map[string]int{"tokens": 1}).Body
		must(0, json.Unmarshal(body.Bytes(), slot))
		if strings.Contains(body.String(), text) {
			n++
		}
		<-time.After(time.Second / 6)
	}
	return n
}
