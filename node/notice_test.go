package node

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/test/virtual"
)

func TestTheNoticeOfAGatewayFollowsItsBalancer(t *testing.T) {
	t.Parallel()
	const s = time.Second
	for _, c := range []struct {
		addr                      string
		callsFor, peersFor, takes time.Duration
	}{
		{"0.0.0.0:443", 0, time.Hour, 35 * s},
		{"127.0.0.1:8088", 0, time.Hour, 8 * s},
		{":443", 60 * s, time.Hour, 68 * s},
		{":443", time.Hour, time.Hour, 120 * s},
		{":443", time.Hour, 3 * s, 3 * s},
		{":443", time.Hour, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			gateway, began := SidecarGateway{Addr: c.addr, DrainTimeout: 10 * time.Minute}, time.Now()
			calls := func() uint64 { return uint64(min(time.Since(began), c.callsFor) / s) }
			gateway.notice().await(t.Context(), calls, func() bool { return time.Since(began) < c.peersFor })
			if took := time.Since(began); took != c.takes {
				t.Errorf("%+v takes %v", c, took)
			}
		})
	}
}

func TestADrainingGatewayServesNewCalls(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		model := startServer(t, http.HandlerFunc(answerAsModel))
		t.Cleanup(model.Close)
		other := open(t, peered(t, "a"))
		o := peered(t, "b", other)
		o.Gateways.Sidecar.Addr = "127.0.0.1:0"
		o.Gateways.Sidecar.Free = []string{"openai"}
		o.Gateways.Sidecar.Models = []string{"openai=" + model.URL}
		o.Gateways.Sidecar.DrainTimeout = time.Hour
		n := open(t, o)
		waitReady(t, other, n)
		eventually(t, "the gateway sees a ready peer", n.hasAlternative)
		url := "http://" + n.Gateways().Sidecar.Addr + "/openai/v1/chat/completions"
		closed := make(chan error, 1)
		go func() { closed <- n.Close(t.Context()) }()
		<-n.health.Draining()
		<-time.After(10 * o.tuning.drainNotice)
		resp, err := http.Post(url, "application/json", strings.NewReader(`{"model":"m","max_tokens":1}`))
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK || !resp.Close {
			t.Errorf("status %d; the connection closes: %v", resp.StatusCode, resp.Close)
		}
		closeNode(t, other) // which ends the notice
		if err := <-closed; err != nil {
			t.Error(err)
		}
	})
}
