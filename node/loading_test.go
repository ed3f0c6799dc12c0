package node

import (
	"bufio"
	"crypto/rand"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/test/virtual"
)

// A node that loads has no service, so a request that slipped past the check of the API would end in a panic and status 500.
func TestALoadingNodeRefusesEveryCallThatNeedsItsState(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		key, err := access.NewSecret(rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		o := peered(t, "a")
		o.Join = []string{"127.0.0.1:1"}
		o.SyncWait = 5 * patience
		o.AdminKeyFile = t.TempDir() + "/admin"
		o.Gateways = Gateways{Redis: "127.0.0.1:0", Check: "127.0.0.1:0"}
		if err := os.WriteFile(o.AdminKeyFile, []byte(key.Reveal()), 0o600); err != nil {
			t.Fatal(err)
		}
		stored, err := access.NewSecret(rand.Reader) // It stands for a key that the node has yet to load.
		if err != nil {
			t.Fatal(err)
		}
		n := open(t, o)
		statusWith := func(key access.Secret, method, url string) int {
			r, err := http.NewRequestWithContext(t.Context(), method, "http://"+url, nil)
			if err != nil {
				t.Fatal(err)
			}
			r.Header.Set("Authorization", "Bearer "+key.Reveal())
			r.Header.Set("X-Clawd-Agent", "x")
			r.Close = true // Each request begins on the fast path.
			response, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			return response.StatusCode
		}
		statusOf := func(method, url string) int { return statusWith(key, method, url) }

		contract, err := os.ReadFile("../api/openapi.yaml")
		if err != nil {
			t.Fatal(err)
		}
		parameter := regexp.MustCompile(`\{\w+\}`)
		var path string
		unavailable := 0
		for _, m := range regexp.MustCompile(`(?m)^  (/\S+):$|^    (get|put|post|delete):$`).FindAllStringSubmatch(string(contract), -1) {
			if m[1] != "" {
				path = parameter.ReplaceAllString(m[1], "x")
				continue
			}
			if statusWith(stored, strings.ToUpper(m[2]), n.HTTPAddr()+path) == http.StatusUnauthorized {
				t.Errorf("%s %s rejects a key that the node may not have loaded yet", m[2], path)
			}
			switch statusOf(strings.ToUpper(m[2]), n.HTTPAddr()+path) {
			case http.StatusInternalServerError:
				t.Errorf("%s %s reached a backend that does not exist yet", m[2], path)
			case http.StatusServiceUnavailable:
				unavailable++
			}
		}
		if unavailable < 50 {
			t.Errorf("only %d operations answered 503", unavailable)
		}
		if status := statusOf(http.MethodGet, n.HTTPAddr()+"/v1/cluster"); status != http.StatusOK {
			t.Errorf("the list of members answered %d", status)
		}
		if status := statusOf(http.MethodGet, n.Gateways().Check); status != http.StatusServiceUnavailable {
			t.Errorf("a check answered %d", status)
		}
		if status := statusWith(stored, http.MethodGet, n.Gateways().Check); status != http.StatusServiceUnavailable {
			t.Errorf("a check with a stored key answered %d", status)
		}

		redis, err := dialTCP(n.Gateways().Redis)
		if err != nil {
			t.Fatal(err)
		}
		defer redis.Close()
		replies := bufio.NewReader(redis)
		for _, c := range [][2]string{
			{"AUTH " + stored.Reveal(), "-TRYAGAIN"},
			{"HELLO 3 AUTH default " + stored.Reveal(), "-TRYAGAIN"},
			{"AUTH " + key.Reveal(), "+OK"},
			{"PING", "+PONG"},
			{"GET a", "-"},
			{"SET a 1", "-"},
			{"CL.THROTTLE a 1 1 1", "-"},
			{"MULTI", "+OK"},
			{"PING", "+QUEUED"},
			{"EXEC", "-"},
		} {
			if _, err := redis.Write([]byte(c[0] + "\r\n")); err != nil {
				t.Fatal(err)
			}
			if reply, err := replies.ReadString('\n'); !strings.HasPrefix(reply, c[1]) {
				t.Errorf("%.11s got %q, %v", c[0], reply, err)
			}
		}
	})
}
