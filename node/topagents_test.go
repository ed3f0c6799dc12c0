package node

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/test/virtual"
)

func TestTheRankingKeepsAMuchDeniedAgentAmongTheLastOfTheBusiest(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, user := openReady(t, peered(t, "a")), edgeCaller{t: t}
		const once = `/consume {"policy":{"capacity":%d,"refill_rate":1,"interval_seconds":3600},"tokens":%[1]d}`
		call := func(agent string, tokens, times int) {
			for range times {
				user.send(n.HTTPAddr(), "POST /v1/agents/"+agent+fmt.Sprintf(once, tokens))
			}
		}
		for i := range 7 {
			call(fmt.Sprint("busy", i), 100+i, 1)
			call(fmt.Sprint("small", i), 1, 2)
		}
		call("attacker", 50, 20)
		<-time.After(5 * time.Second)
		top := user.want(http.StatusOK, n, "GET /v1/agents?top=8")
		if !strings.Contains(top, `"attacker"`) || !strings.Contains(top, `"busy6"`) || strings.Count(top, `"agent"`) != 8 {
			t.Error(top)
		}
	})
}
