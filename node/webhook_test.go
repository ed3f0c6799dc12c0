package node

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/service/webhook"
)

func april(day int) time.Time { return time.Date(2027, time.April, day, 0, 0, 0, 0, time.UTC) }

// withAprilBudget opens a node on 11 April. The agent "bot" has 3000 tokens a month, and a warning at half of them.
func withAprilBudget(t *testing.T, o Options) *Node {
	t.Helper()
	shift := time.Until(april(11))
	o.Now = func() time.Time { return time.Now().Add(shift) }
	n := open(t, o)
	waitReady(t, n)
	policy := map[string]any{"capacity": 3000, "window": map[string]any{"unit": "month"}, "warn_at": []float64{0.5}}
	if status, _ := call[wire.Policy](t, http.MethodPut, n.HTTPAddr(), "/v1/policies/bot", policy); status/100 != 2 {
		t.Fatalf("the policy: %d", status)
	}
	return n
}

func dayOf(at wire.Time) time.Time {
	return time.UnixMilli(int64(at)).UTC().Add(time.Minute).Truncate(24 * time.Hour)
}

// The nodes do not know each other, as in a partition.
func TestNodesSendTheSameWarningWithTheSameID(t *testing.T) {
	t.Parallel()
	ids := make(chan string, 2)
	receiver := startServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var w wire.LimitWarning
		e := webhook.Event{Data: &w}
		err := json.NewDecoder(r.Body).Decode(&e)
		if err != nil || e.Type != "limit.warning" || e.Tenant != "default" || w.Agent != "bot" || !dayOf(w.Limit.ExhaustedAt).Equal(april(11)) {
			t.Errorf("%+v %+v %v", e, w, err)
		}
		ids <- r.Header.Get("Webhook-Id")
	}))
	t.Cleanup(receiver.Close)
	for _, name := range []string{"a", "b"} {
		o := peered(t, name)
		o.Webhook = webhook.Endpoint{URL: receiver.URL, Secret: strings.Repeat("Y2xh", 8), AllowPrivate: true}
		n := withAprilBudget(t, o)
		consume(t, n, "bot", 2000)
	}
	eventually(t, "both nodes send the warning", func() bool { return len(ids) == 2 })
	if a, b := <-ids, <-ids; a == "" || a != b {
		t.Errorf("IDs %q and %q", a, b)
	}
}
