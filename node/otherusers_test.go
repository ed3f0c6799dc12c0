package node

import (
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// ofAnotherUser makes the kernel seem to report another user for each client.
func ofAnotherUser(net.Conn, bool) (int, bool) { return os.Geteuid() + 1, true }

func checkOnlySpends(t *testing.T, n *Node) {
	t.Helper()
	for request, want := range map[string]int{
		"POST /v1/agents/bot/consume": http.StatusOK, "GET /v1/agents/bot/reservations": http.StatusOK, "GET /readyz": http.StatusOK,
		"GET /v1/kv/session": http.StatusForbidden, "DELETE /v1/kv/session": http.StatusForbidden, "GET /v1/kv": http.StatusForbidden,
		"GET /v1/policies": http.StatusForbidden, "DELETE /v1/policies/customers": http.StatusForbidden,
		"GET /v1/agents": http.StatusForbidden, "POST /v1/agents/bot/reset": http.StatusForbidden,
		"GET /v1/usage": http.StatusForbidden, "GET /v1/cluster": http.StatusForbidden, "POST /v1/keys": http.StatusForbidden,
	} {
		method, path, _ := strings.Cut(request, " ")
		if got := statusFor(t, method, "http://"+n.HTTPAddr()+path, "", ""); got != want {
			t.Errorf("%s: %d, want %d", request, got, want)
		}
	}
	status, granted := call[wire.HoldGranted](t, http.MethodPost, n.HTTPAddr(), "/v1/agents/bot/reservations", map[string]any{"tokens": 5})
	if status != http.StatusCreated {
		t.Fatalf("a reservation: %d", status)
	}
	if status, _ := call[any](t, http.MethodPost, n.HTTPAddr(), "/v1/reservations/"+granted.ID+"/settle", map[string]any{"tokens": 3}); status != http.StatusOK {
		t.Errorf("its settlement: %d", status)
	}
	if status, _ := call[any](t, http.MethodGet, n.HTTPAddr(), "/v1/agents/bot", nil); status != http.StatusOK {
		t.Errorf("the state of the agent: %d", status)
	}
	c := dialRedis(t, n)
	c.expect("CL.THROTTLE user 15 30 60 -> [0 16…\nGET session -> -NOPERM…\nSET session x -> -NOPERM…\nKEYS * -> -NOPERM…")
	c.eval("the user that runs the node", "return redis.call('GET', KEYS[1])", "session")
}

func TestWithoutKeysOtherUsersOnlySpend(t *testing.T) {
	t.Parallel()
	for name, client := range map[string]func(net.Conn, bool) (int, bool){
		"another user":    ofAnotherUser,
		"a closed socket": func(net.Conn, bool) (int, bool) { return 0, false },
	} {
		t.Run(name, func(t *testing.T) {
			o := withRedis(t, "a")
			o.user.client = client
			n := openReady(t, o)
			checkOnlySpends(t, n)

			key := firstKey(t, n).Key
			if got := statusFor(t, http.MethodGet, "http://"+n.HTTPAddr()+"/v1/kv", "", "", "Authorization", "Bearer "+key); got != http.StatusOK {
				t.Errorf("with a key: %d", got)
			}
		})
	}
}

func TestAnEdgeNodeGivesOtherUsersNoMoreRights(t *testing.T) {
	t.Parallel()
	home := openReady(t, peered(t, "a"))
	o := asEdge(t, "e", home)
	o.Gateways.Redis = "127.0.0.1:0"
	o.user.client = ofAnotherUser
	edge := openReady(t, o)
	openTunnel(t, edge)
	checkOnlySpends(t, edge)
}

func TestAnInsecureNodeTreatsOtherUsersLikeOtherMachines(t *testing.T) {
	t.Parallel()
	o := peered(t, "a")
	o.Insecure = true
	n := openReady(t, o)
	other, _ := n.guard.Identify(nil, access.OtherUser, 0)
	if remote, _ := n.guard.Identify(nil, access.Remote, 0); other != remote || !other.May(access.Store) {
		t.Errorf("another user is %+v, and another machine %+v", other, remote)
	}
}
