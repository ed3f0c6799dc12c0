package node

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/virtual"
)

// issue creates a key over the API, as the administrator of a tenant.
func (g *gated) issue(tenant string, k wire.NewAPIKey) (made wire.APIKey) {
	g.t.Helper()
	body, err := json.Marshal(k)
	if err != nil {
		g.t.Fatal(err)
	}
	g.expect(http.StatusCreated, "POST", "/v1/keys", string(body), g.key(tenant, access.TenantAdmin), &made)
	return made
}

// bound returns a key of the furnished tenant that reaches the agents mine* and the keys mine/….
func (g *gated) bound(role access.Role) wire.APIKey {
	g.t.Helper()
	return g.issue(foreign, wire.NewAPIKey{Role: string(role), Agents: "mine*", KVPrefix: "mine/"})
}

// expect makes a request that must get a status, and decodes the body into out unless that is nil.
func (g *gated) expect(status int, method, path, body, key string, out any) {
	g.t.Helper()
	got, text := g.call(method, path, body, key)
	if got != status {
		g.t.Fatalf("%s %s %s: %d, want %d\n%s", method, path, body, got, status, text)
	}
	if out != nil {
		if err := json.Unmarshal([]byte(text[strings.Index(text, "{"):]), out); err != nil {
			g.t.Fatal(err)
		}
	}
}

func has(roles string, role access.Role) bool {
	return roles == everybody || slices.Contains(strings.Fields(roles), string(role))
}

// furnished finds the names of the other agents, keys of the store and roles of a furnished tenant.
var furnished = regexp.MustCompile(`shared|halted|metrics`)

var scopableRoles = []access.Role{access.TenantAdmin, access.Consumer, access.Agent, access.ReadOnly}

// A key with a scope can neither see nor change the rest of its own tenant, by any route.
func TestNoRouteLeavesTheScope(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		g.furnish()
		keys := map[access.Role]string{}
		for _, role := range scopableRoles {
			keys[role] = g.bound(role).Key
		}
		before := g.inventory()
		names := strings.NewReplacer("SHAREDKEY", g.keys[foreign+"/consumer"].ID, "SHAREDHOLD", g.hold, "/kv/mine", "/kv/mine-not")
		for route, a := range matrix {
			method, _, _ := strings.Cut(route, " ")
			for role, key := range keys {
				status, text := g.call(method, names.Replace(a.path), names.Replace(a.body), key)
				refused := status == http.StatusForbidden || status == http.StatusNotFound && strings.Contains(route, "{id}")
				if want := !has(a.may, role) || a.scope == wholeTenant || a.scope == named; refused != want || status >= 500 {
					t.Errorf("%s as %s: %d, want refused %v\n%s", route, role, status, want, text)
				}
				text = strings.ReplaceAll(text, foreign, "")
				if !strings.Contains(route, "/v1/prices") && (strings.Contains(text, "marker") || markedNumber.MatchString(text)) ||
					a.scope == filtered && furnished.MatchString(text) {
					t.Errorf("%s as %s shows what is outside the scope:\n%s", route, role, text)
				}
			}
		}
		if after := g.inventory(); after != before {
			t.Errorf("the tenant had\n%s\nand has\n%s", before, after)
		}
	})
}

func TestRolesWithinTheScope(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		for _, role := range scopableRoles {
			key := g.bound(role).Key
			for route, a := range matrix {
				if a.scope != named {
					continue
				}
				var held wire.Hold
				var other wire.APIKey
				if strings.Contains(a.path, "SHAREDHOLD") {
					g.expect(http.StatusCreated, "POST", "/v1/agents/mine/reservations", `{"tokens":1}`, g.key(foreign, access.Consumer), &held)
					batch := `{"reservation":"` + held.ID + `","agent":"mine","usage":{"model":"m"}}`
					g.expect(http.StatusOK, "PUT", "/v1/message-batches/"+held.ID, batch, g.key(foreign, access.Consumer), new(wire.MessageBatch))
				} else if strings.Contains(a.path, "SHAREDKEY") {
					other = g.bound(access.Agent)
				}
				names := strings.NewReplacer("SHAREDKEY", other.ID, "SHAREDHOLD", held.ID, "/kv/", "/kv/mine%2F", `"key":"`, `"key":"mine/`,
					"shared", "mine", "halted", "mine-halted")
				method, _, _ := strings.Cut(route, " ")
				status, text := g.call(method, names.Replace(a.path), names.Replace(a.body), key)
				if has(a.may, role) == (status == http.StatusForbidden) || status >= 500 ||
					status == http.StatusNotFound && strings.Contains(route, "{id}") {
					t.Errorf("%s as %s: %d\n%s", route, role, status, text)
				}
			}
		}
	})
}

// gatewayCall reports whether a listener serves a call about a name: an agent, or the beginning of a key of the store.
type gatewayCall struct {
	may  string
	name bool // false if the call has none
	do   func(g *gated, key, name string) bool
}

func byRedis(may, command string) gatewayCall {
	return gatewayCall{may, strings.Contains(command, "NAME"), func(g *gated, key, name string) bool {
		c := dialRedis(g.t, g.node)
		defer c.Close()
		c.do("AUTH " + key)
		reply := c.do(strings.ReplaceAll(command, "NAME", name))
		return !strings.HasPrefix(reply, "-NOPERM") && !strings.HasPrefix(reply, "-NOAUTH") && !strings.HasPrefix(reply, "-WRONGPASS")
	}}
}

func byEnvoy(may, request string) gatewayCall {
	return gatewayCall{may, true, func(g *gated, key, name string) bool {
		c := dialEnvoy(g.t, g.node)
		defer c.Close()
		c.key = key
		if strings.Contains(request, "HOLD") {
			var held wire.Hold
			g.expect(http.StatusCreated, "POST", "/v1/agents/"+name+"/reservations", `{"tokens":1}`, g.key(foreign, access.Consumer), &held)
			name = held.ID
		}
		return strings.HasPrefix(c.send(envoyRequest(strings.NewReplacer("NAME", name, "HOLD", name).Replace(request))), "ok")
	}}
}

func byHTTP(addr func(Gateways) string, method, path, body, keyField string) gatewayCall {
	return gatewayCall{spenders, true, func(g *gated, key, name string) bool {
		if keyField == "Authorization" {
			key = "Bearer " + key
		}
		url := "http://" + addr(g.node.Gateways()) + path
		status := statusFor(g.t, method, url, "", body, keyField, key, "X-Clawd-Agent", name, "Content-Type", "application/json")
		return status == http.StatusOK
	}}
}

func sidecarOf(g Gateways) string { return g.Sidecar.Addr }

// gatewayMatrix has the calls of each further listener.
var gatewayMatrix = map[string]map[string]gatewayCall{
	"check": {"check": byHTTP(func(g Gateways) string { return g.Check }, "GET", "/", "", "Authorization")},
	"sidecar": {
		"model":   byHTTP(sidecarOf, "POST", "/openai/v1/chat/completions", `{"model":"m","max_tokens":1,"messages":[]}`, "X-Clawd-Key"),
		"free":    byHTTP(sidecarOf, "GET", "/openai/v1/models", "", "X-Clawd-Key"),
		"service": byHTTP(sidecarOf, "POST", "/search/q", `{}`, "X-Clawd-Key"),
		"delete":  {operators, true, byHTTP(sidecarOf, "DELETE", "/openai/api/delete", `{}`, "X-Clawd-Key").do},
	},
	"envoy": {
		"consume": byEnvoy(spenders, "u=NAME"), "query": byEnvoy(spenders, "u=NAME +0"),
		"hold":   byEnvoy(spenders, "u=NAME clawd.hold=h +1"),
		"charge": byEnvoy(spenders, "u=NAME clawd.charge=1 +1"), "settle": byEnvoy(spenders, "+1 clawd.settle=HOLD"),
		"refund": byEnvoy(tenantly, "u=NAME -1"), "own limit": byEnvoy(tenantly, "u=NAME @900/2/1"),
	},
	"redis": {
		"CL.THROTTLE": byRedis(tenantly, "CL.THROTTLE NAME 100 100 1"),
		"GET":         byRedis(selfReaders, "GET NAME/k"), "MGET": byRedis(selfReaders, "MGET mine/k NAME/k"),
		"EXISTS": byRedis(selfReaders, "EXISTS mine/k NAME/k"), "TYPE": byRedis(selfReaders, "TYPE NAME/k"),
		"TTL": byRedis(selfReaders, "TTL NAME/k"), "PTTL": byRedis(selfReaders, "PTTL NAME/k"),
		"SCAN": byRedis(selfReaders, "SCAN 0 MATCH NAME/*"),
		"KEYS": byRedis(selfReaders, "KEYS NAME/*"), "DBSIZE": byRedis(selfReaders, "DBSIZE"),
		"FLUSHDB": byRedis(spenders, "FLUSHDB"),
		"SET":     byRedis(spenders, "SET NAME/k 1"), "DEL": byRedis(spenders, "DEL mine/k NAME/k"),
		"INCR": byRedis(spenders, "INCR NAME/n"), "INCRBY": byRedis(spenders, "INCRBY NAME/n 2"),
		"DECR": byRedis(spenders, "DECR NAME/n"), "DECRBY": byRedis(spenders, "DECRBY NAME/n 2"),
		"EXPIRE": byRedis(spenders, "EXPIRE NAME/k 9"), "PEXPIRE": byRedis(spenders, "PEXPIRE NAME/k 9"),
		"PERSIST": byRedis(spenders, "PERSIST NAME/k"), "STRLEN": byRedis(selfReaders, "STRLEN NAME/k"),
		"EXPIRETIME": byRedis(selfReaders, "EXPIRETIME NAME/k"), "PEXPIRETIME": byRedis(selfReaders, "PEXPIRETIME NAME/k"),
		"EXPIREAT": byRedis(spenders, "EXPIREAT NAME/k 9"), "PEXPIREAT": byRedis(spenders, "PEXPIREAT NAME/k 9"),
		"SETEX": byRedis(spenders, "SETEX NAME/k 9 1"), "PSETEX": byRedis(spenders, "PSETEX NAME/k 9 1"),
		"SETNX": byRedis(spenders, "SETNX NAME/k 1"), "GETSET": byRedis(spenders, "GETSET NAME/k 1"),
		"MSET": byRedis(spenders, "MSET mine/k 1 NAME/k 1"), "MSETNX": byRedis(spenders, "MSETNX mine/k 1 NAME/k 1"),
		"GETDEL": byRedis(spenders, "GETDEL NAME/k"), "GETEX": byRedis(spenders, "GETEX NAME/k"),
		"UNLINK": byRedis(spenders, "UNLINK mine/k NAME/k"), "INCRBYFLOAT": byRedis(spenders, "INCRBYFLOAT NAME/f 1"),
		"EVAL":    byRedis(spenders, "EVAL return(redis.call('DEL',ARGV[1])) 0 NAME/k"),
		"EVAL_RO": byRedis(selfReaders, "EVAL_RO return(redis.call('GET',ARGV[1])) 0 NAME/k"),
		"EVALSHA": byRedis(selfReaders, "EVALSHA a 0"), "EVALSHA_RO": byRedis(selfReaders, "EVALSHA_RO a 0"),
		"SCRIPT": byRedis(selfReaders, "SCRIPT LOAD return"), "WAIT": byRedis(spenders, "WAIT 0 1"),
		"MULTI": byRedis(anyKey, "MULTI"), "EXEC": byRedis(everybody, "EXEC"), "DISCARD": byRedis(everybody, "DISCARD"),
		"WATCH": byRedis(everybody, "WATCH a"), "UNWATCH": byRedis(anyKey, "UNWATCH"), "TIME": byRedis(anyKey, "TIME"),
		"HELLO": byRedis(anyKey, "HELLO"), "PING": byRedis(anyKey, "PING"), "ECHO": byRedis(anyKey, "ECHO a"),
		"SELECT": byRedis(anyKey, "SELECT 0"),
		"CLIENT": byRedis(anyKey, "CLIENT ID"), "COMMAND": byRedis(anyKey, "COMMAND"), "INFO": byRedis(anyKey, "INFO"),
		"CONFIG": byRedis(anyKey, "CONFIG GET a"), "QUIT": byRedis(everybody, "QUIT"), "AUTH": byRedis("", "AUTH wrong"),
	},
}

// withAllListeners starts a node with keys and all gateways. upstream answers the calls of the sidecar.
func withAllListeners(t *testing.T, upstream http.HandlerFunc, changes ...func(*Options)) *gated {
	server := startServer(t, upstream)
	t.Cleanup(server.Close)
	o := peered(t, "a")
	for _, gw := range o.Gateways.list() {
		*gw.addr = "127.0.0.1:0"
	}
	o.DefaultPolicy = coveringPolicy
	o.Gateways.Sidecar.Models, o.Gateways.Sidecar.Services = []string{"openai=" + server.URL}, []string{"search=" + server.URL}
	for _, change := range changes {
		change(&o)
	}
	return gatedOn(t, o)
}

// coveringPolicy is a default policy under which a sidecar admits paid calls.
var coveringPolicy = ratelimit.Policy{Name: "default", Capacity: 10_000, RefillRate: ratelimit.Whole(1000), IntervalSeconds: ratelimit.Whole(3600)}

func answerAsModel(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	_, _ = io.WriteString(w, `{"model":"m","usage":{"prompt_tokens":1,"completion_tokens":1}}`)
}

// Every call of every gateway, without a key, with each role, and with a scope for names inside and outside of it.
func TestRolesAndScopesByGateway(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := withAllListeners(t, answerAsModel, func(o *Options) { o.Gateways.RedisAllowFlush = true })
		commands := dialRedis(t, g.node)
		commands.expect(fmt.Sprintf("AUTH %s -> OK\nCOMMAND COUNT -> %d", g.key(own, access.Metrics), len(gatewayMatrix["redis"])))
		bound := map[access.Role]string{}
		for _, role := range scopableRoles {
			key := wire.NewAPIKey{Role: string(role), Agents: wire.PatternsOf("mine", "d/u=mine"), KVPrefix: "mine/"}
			bound[role] = g.issue(foreign, key).Key
		}
		for _, gw := range new(Gateways).list() {
			if len(gatewayMatrix[gw.name]) == 0 {
				t.Errorf("the listener %s has no row in the matrix: say who may use it", gw.name)
			}
			for what, c := range gatewayMatrix[gw.name] {
				check := func(who, key, name string, want bool) {
					if got := c.do(g, key, name); got != want {
						t.Errorf("%s %s as %s for %s: served %v", gw.name, what, who, name, got)
					}
				}
				check("a stranger", "nonsense", "mine", c.may == everybody)
				for _, role := range unscopedRoles {
					check(string(role), g.key(foreign, role), "other", has(c.may, role))
				}
				for role, key := range bound {
					check("a scoped "+string(role), key, "mine", has(c.may, role))
					check("a scoped "+string(role), key, "other", has(c.may, role) && !c.name)
				}
			}
		}
		var agents wire.AgentList
		g.expect(http.StatusOK, "GET", "/v1/agents", "", g.key(own, access.ReadOnly), &agents)
		if len(agents.Agents) > 0 {
			t.Errorf("the calls have reached another tenant: %+v", agents)
		}
	})
}
