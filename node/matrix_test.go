package node

import (
	"bytes"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/test/virtual"
)

// The roles that may use a route, as documented. They are repeated here so that a change of the rights table needs a
// second edit.
const (
	everybody   = "open"
	anyKey      = "admin operator tenant-admin consumer agent read-only metrics"
	spenders    = "admin operator tenant-admin consumer agent"
	selfReaders = "admin operator tenant-admin consumer agent read-only"
	tenantly    = "admin operator tenant-admin consumer"
	readers     = "admin operator tenant-admin consumer read-only"
	managers    = "admin operator tenant-admin"
	viewers     = "admin operator tenant-admin read-only"
	operators   = "admin operator"
	issuers     = "admin tenant-admin"
	admins      = "admin"
	scrapers    = "admin operator metrics"
)

// attempt is a request of the matrix. A request that would end the test (a node that leaves) is made invalid, so that
// authorised callers get 400.
type attempt struct {
	path, body, may string
	scope           scoping
}

// scoping is what a route does for a key with a scope.
type scoping int

const (
	wholeTenant scoping = iota // refuses the key
	named                      // refuses names outside the scope
	filtered                   // lists only what is in the scope
	nameless                   // names no agent and no key of the store
)

// unscopedRoles are the roles that a key without a scope can have.
var unscopedRoles = slices.DeleteFunc(slices.Clone(access.Roles), func(r access.Role) bool { return r == access.Agent })

// matrix has an entry for each route of the public listener. The names in it
// are those of things that the other tenant has.
var matrix = map[string]attempt{
	"POST /v1/agents/{agent}/consume":      {"/v1/agents/shared/consume", `{"tokens":1}`, spenders, named},
	"POST /v1/consume":                     {"/v1/consume", `{"checks":[{"agent":"shared"}]}`, spenders, named},
	"POST /v1/agents/{agent}/reservations": {"/v1/agents/shared/reservations", `{"tokens":1}`, spenders, named},
	"GET /v1/agents/{agent}/reservations":  {"/v1/agents/shared/reservations", "", selfReaders, named},
	"POST /v1/hold-batch": {
		"/v1/hold-batch", `{"calls":[{"path":"/v1/reservations/SHAREDHOLD/settle","body":{"tokens":1}}]}`, spenders, filtered,
	},
	"GET /v1/hold-stream":               {"/v1/hold-stream", "", tenantly, nameless},
	"GET /v1/reservations/{id}":         {"/v1/reservations/SHAREDHOLD", "", selfReaders, named},
	"DELETE /v1/reservations/{id}":      {"/v1/reservations/SHAREDHOLD", "", spenders, named},
	"POST /v1/reservations/{id}/settle": {"/v1/reservations/SHAREDHOLD/settle", `{"tokens":1}`, spenders, named},
	"GET /v1/agents/{agent}":            {"/v1/agents/shared", "", selfReaders, named},
	"GET /v1/agents/{agent}/explain":    {"/v1/agents/shared/explain", "", selfReaders, named},
	"GET /v1/agents":                    {"/v1/agents?top=1000", "", selfReaders, filtered},
	"POST /v1/agents/{agent}/refund":    {"/v1/agents/shared/refund", `{"tokens":1}`, tenantly, named},
	"PUT /v1/agents/{agent}/turns":      {"/v1/agents/shared/turns", `{"id":"a","state":"ended"}`, tenantly, named},
	"POST /v1/agents/{agent}/reset":     {"/v1/agents/shared/reset", "", managers, named},
	"DELETE /v1/agents/{agent}":         {"/v1/agents/shared", "", managers, named},
	"POST /v1/agents/{agent}/stop":      {"/v1/agents/halted/stop", `{"reason":"mine"}`, managers, named},
	"POST /v1/agents/{agent}/resume":    {"/v1/agents/halted/resume", "", managers, named},
	"GET /v1/traffic":                   {"/v1/traffic", "", readers, wholeTenant},
	"GET /v1/refusals":                  {"/v1/refusals", "", readers, wholeTenant},
	"GET /v1/enforcement":               {"/v1/enforcement", "", readers, wholeTenant},
	"POST /v1/enforcement/off":          {"/v1/enforcement/off", `{"for_seconds":1,"policies":["shared"]}`, managers, wholeTenant},
	"POST /v1/enforcement/on":           {"/v1/enforcement/on", "", managers, wholeTenant},
	"GET /v1/stops":                     {"/v1/stops", "", selfReaders, filtered},
	"GET /v1/agents/{agent}/policy":     {"/v1/agents/shared/policy", "", selfReaders, named},
	"PUT /v1/agents/{agent}/policy":     {"/v1/agents/planned/policy", `{"policy":"shared"}`, managers, wholeTenant},
	"DELETE /v1/agents/{agent}/policy":  {"/v1/agents/planned/policy", "", managers, wholeTenant},
	"GET /v1/assignments":               {"/v1/assignments", "", readers, wholeTenant},
	"POST /v1/assignments":              {"/v1/assignments", `{"assignments":[{"agent":"planned","policy":""}]}`, managers, wholeTenant},
	"GET /v1/budgets":                   {"/v1/budgets", "", selfReaders, filtered},
	"GET /v1/budgets/balance":           {"/v1/budgets/balance?owner=shared", "", selfReaders, named},
	"POST /v1/budgets/returns":          {"/v1/budgets/returns", `{"agent":"shared","reservation":"SHAREDHOLD"}`, managers, named},
	"POST /v1/budgets/redivide":         {"/v1/budgets/redivide", `{}`, operators, wholeTenant},
	"POST /v1/budgets/top-ups":          {"/v1/budgets/top-ups", `{"id":"mine","owner":"shared","amount":1}`, managers, named},
	"GET /v1/policies":                  {"/v1/policies", "", readers, wholeTenant},
	"GET /v1/policies/{name}":           {"/v1/policies/shared", "", readers, wholeTenant},
	"PUT /v1/policies/{name}": {
		"/v1/policies/other", `{"capacity":1,"refill_rate":1,"interval_seconds":1}`, managers, wholeTenant,
	},
	"DELETE /v1/policies/{name}":               {"/v1/policies/shared", "", managers, wholeTenant},
	"GET /v1/teams":                            {"/v1/teams", "", readers, wholeTenant},
	"GET /v1/teams/{team}":                     {"/v1/teams/shared", "", readers, wholeTenant},
	"PUT /v1/teams/{team}":                     {"/v1/teams/mine?dry_run=true", `{}`, managers, wholeTenant},
	"DELETE /v1/teams/{team}":                  {"/v1/teams/shared", "", managers, wholeTenant},
	"PUT /v1/teams/{team}/members/{member}":    {"/v1/teams/shared/members/shared", `{}`, managers, wholeTenant},
	"DELETE /v1/teams/{team}/members/{member}": {"/v1/teams/shared/members/shared", "", managers, wholeTenant},
	"POST /v1/lineup":                          {"/v1/lineup", `{"teams":[{"name":"listed"}]}`, managers, wholeTenant},
	"POST /v1/changes":                         {"/v1/changes", `{"delete":["shared"]}`, managers, wholeTenant},
	"POST /v1/effects":                         {"/v1/effects", `{"delete":["shared"]}`, readers, wholeTenant},
	"GET /v1/pools":                            {"/v1/pools", "", readers, wholeTenant},
	"GET /v1/pools/{name}":                     {"/v1/pools/shared", "", readers, wholeTenant},
	"PUT /v1/pools/{name}":                     {"/v1/pools/mine", `{"capacity":-1}`, managers, wholeTenant},
	"DELETE /v1/pools/{name}":                  {"/v1/pools/shared", "", managers, wholeTenant},
	"POST /v1/feedback":                        {"/v1/feedback", `{}`, tenantly, wholeTenant},
	"POST /v1/usage":                           {"/v1/usage", `{"event_id":"shared","agent":"shared","model":"shared"}`, spenders, named},
	"GET /v1/usage":                            {"/v1/usage", "", readers, wholeTenant},
	"GET /v1/usage/summary":                    {"/v1/usage/summary", "", readers, wholeTenant},
	"GET /v1/usage/conflicts":                  {"/v1/usage/conflicts", "", readers, wholeTenant},
	"GET /v1/message-batches/{id}":             {"/v1/message-batches/SHAREDHOLD", "", tenantly, named},
	"PUT /v1/message-batches/{id}": {
		"/v1/message-batches/SHAREDHOLD", `{"reservation":"SHAREDHOLD","agent":"shared","usage":{"model":"m"}}`, tenantly, named,
	},
	"POST /v1/usage/corrections": {
		"/v1/usage/corrections", `{"event_id":"shared","reason":"mine","void":true}`, managers, wholeTenant,
	},
	"GET /v1/usage/closing":               {"/v1/usage/closing", "", readers, wholeTenant},
	"GET /v1/usage/ages":                  {"/v1/usage/ages", "", readers, wholeTenant},
	"PUT /v1/usage/ages":                  {"/v1/usage/ages", `{"bill_days":400}`, admins, wholeTenant},
	"PUT /v1/usage/closing":               {"/v1/usage/closing", `{"days":3}`, managers, wholeTenant},
	"POST /v1/prices/{model}/corrections": {"/v1/prices/shared/corrections", `{"reason":"mine","currency":"USD"}`, managers, wholeTenant},
	"GET /v1/agents/{agent}/usage":        {"/v1/agents/shared/usage", "", selfReaders, named},
	"GET /v1/prices":                      {"/v1/prices", "", readers, nameless},
	"GET /v1/prices/{model}":              {"/v1/prices/shared", "", readers, nameless},
	"PUT /v1/prices/{model}":              {"/v1/prices/mine", `{"currency":"USD"}`, managers, wholeTenant},
	"DELETE /v1/prices/{model}":           {"/v1/prices/shared", "", managers, wholeTenant},
	"GET /v1/kv":                          {"/v1/kv?values=1", "", selfReaders, filtered},
	"POST /v1/kv": {
		"/v1/kv", `{"operations":[{"op":"get","key":"shared"},{"op":"delete","key":"shared"}]}`, spenders, named,
	},
	"GET /v1/kv/{key}":              {"/v1/kv/shared", "", selfReaders, named},
	"PUT /v1/kv/{key}":              {"/v1/kv/mine", `"x"`, spenders, named},
	"DELETE /v1/kv/{key}":           {"/v1/kv/shared", "", spenders, named},
	"POST /v1/kv/{key}/increment":   {"/v1/kv/count/increment", "", spenders, named},
	"POST /v1/kv/{key}/add":         {"/v1/kv/set/add", `{"members":["a"]}`, spenders, named},
	"POST /v1/kv/{key}/remove":      {"/v1/kv/set/remove", `{"members":["a"]}`, spenders, named},
	"POST /v1/kv/{key}/expire":      {"/v1/kv/shared/expire", `{"ttl_seconds":3600}`, spenders, named},
	"POST /v1/kv/{key}/persist":     {"/v1/kv/shared/persist", "", spenders, named},
	"DELETE /v1/kv":                 {"/v1/kv?prefix=shared/", "", spenders, named},
	"GET /v1/cluster":               {"/v1/cluster", "", viewers, nameless},
	"POST /v1/cluster/join":         {"/v1/cluster/join", `{}`, operators, wholeTenant},
	"POST /v1/cluster/leave":        {"/v1/cluster/leave?no=1", "", operators, wholeTenant},
	"POST /v1/cluster/forget":       {"/v1/cluster/forget", `{}`, operators, wholeTenant},
	"GET /v1/cluster/gossip-keys":   {"/v1/cluster/gossip-keys", "", operators, wholeTenant},
	"POST /v1/cluster/gossip-keys":  {"/v1/cluster/gossip-keys", `{"key":"c2hvcnQ="}`, operators, wholeTenant},
	"POST /v1/backup":               {"/v1/backup", `{}`, operators, wholeTenant},
	"POST /v1/backup/archive":       {"/v1/backup/archive?x=1", "", admins, wholeTenant},
	"GET /v1/keys":                  {"/v1/keys", "", issuers, filtered},
	"POST /v1/keys":                 {"/v1/keys", `{"role":"king"}`, issuers, nameless},
	"POST /v1/keys/{id}/rotate":     {"/v1/keys/SHAREDKEY/rotate", "", issuers, named},
	"DELETE /v1/keys/{id}":          {"/v1/keys/SHAREDKEY", "", issuers, named},
	"GET /v1/tenants":               {"/v1/tenants", "", readers, wholeTenant},
	"GET /v1/tenants/{tenant}":      {"/v1/tenants/marker-tenant", "", readers, wholeTenant},
	"PUT /v1/tenants/{tenant}":      {"/v1/tenants/marker-tenant", `{"quota":{"agents":-1}}`, admins, wholeTenant},
	"DELETE /v1/tenants/{tenant}":   {"/v1/tenants/marker-tenant", "", admins, wholeTenant},
	"GET /v1/whoami":                {"/v1/whoami", "", anyKey, nameless},
	"GET /v1/stream/stats":          {"/v1/stream/stats?once=1", "", viewers, wholeTenant},
	"POST /v1/audit/{request}/undo": {"/v1/audit/none/undo", "", managers, wholeTenant},
	"GET /v1/audit":                 {"/v1/audit", "", managers, wholeTenant},
	"GET /metrics":                  {"/metrics", "", scrapers, wholeTenant},
	"GET /livez":                    {"/livez", "", everybody, nameless},
	"GET /readyz":                   {"/readyz", "", everybody, nameless},
	"GET /openapi.yaml":             {"/openapi.yaml", "", everybody, nameless},
}

// routesOfContract returns the routes of the public listener by openapi.yaml.
// TestContractRoutes compares that file with the routes that are served.
func routesOfContract(t *testing.T) []string {
	public, _ := routesByListener(t)
	return public
}

func routesByListener(t *testing.T) (public, peer []string) {
	t.Helper()
	doc, err := openapi3.NewLoader().LoadFromData(api.Contract)
	if err != nil {
		t.Fatal(err)
	}
	for path, item := range doc.Paths.Map() {
		for method := range item.Operations() {
			if len(item.Servers) > 0 {
				peer = append(peer, method+" "+path)
			} else {
				public = append(public, method+" "+path)
			}
		}
	}
	slices.Sort(public)
	slices.Sort(peer)
	return public, peer
}

// gated is a node with keys.
type gated struct {
	t    *testing.T
	node *Node
	keys map[string]wire.APIKey // by tenant/role
	hold string                 // id of the foreign tenant's hold
}

const (
	foreign = "marker-tenant" // the tenant whose data no other tenant may see
	own     = "acme"
)

func newGated(t *testing.T) *gated { return gatedOn(t, peered(t, "a")) }

func gatedOn(t *testing.T, o Options) *gated {
	g := &gated{t: t, node: open(t, o), keys: map[string]wire.APIKey{}}
	waitReady(t, g.node)
	g.make("default", access.Admin)
	for _, tenant := range []string{foreign, own} {
		for _, role := range access.Roles {
			g.make(tenant, role)
		}
	}
	return g
}

func (g *gated) key(tenant string, role access.Role) string {
	return g.keys[tenant+"/"+string(role)].Key
}

func (g *gated) make(tenant string, role access.Role) {
	g.t.Helper()
	by, verdict := g.node.guard.Identify([]byte(g.key("default", access.Admin)), access.Local, time.Now().UnixMilli())
	if verdict != access.Admitted {
		g.t.Fatal("the administrator is not admitted")
	}
	key := wire.NewAPIKey{Role: string(role), Tenant: tenant}
	if role == access.Agent {
		key.Agents, key.KVPrefix = "*", "s"
	}
	k, err := g.node.service.Admin.CreateAPIKey(g.t.Context(), by, key)
	if err != nil {
		g.t.Fatal(err)
	}
	g.keys[tenant+"/"+string(role)] = k
}

// call makes a request and returns the answer's status and all of its text,
// headers included, but for what differs from call to call.
func (g *gated) call(method, path, body, key string) (int, string) {
	g.t.Helper()
	return g.callAs(method, path, "application/json", body, key)
}

func (g *gated) callAs(method, path, contentType, body, key string) (int, string) {
	g.t.Helper()
	req, err := http.NewRequestWithContext(g.t.Context(), method, "http://"+g.node.HTTPAddr()+path, strings.NewReader(body))
	if err != nil {
		g.t.Fatal(err)
	}
	if body != "" {
		req.Header.Set("Content-Type", contentType)
	}
	if key != "" {
		req.Header.Set("Authorization", "Bearer "+key)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		g.t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		g.t.Fatal(err)
	}
	var all bytes.Buffer
	_ = resp.Header.Write(&all)
	return resp.StatusCode, all.String() + string(text)
}

// furnish gives the foreign tenant one of everything, each with a mark in it.
func (g *gated) furnish() {
	g.t.Helper()
	admin := g.key(foreign, access.TenantAdmin)
	for _, c := range [][3]string{
		{"POST", "/v1/agents/shared/consume", `{"tokens":864}`},
		{"POST", "/v1/agents/marker-agent/consume", ""},
		{"POST", "/v1/agents/halted/stop", `{"reason":"marker-reason"}`},
		{"PUT", "/v1/policies/shared", `{"match":"marker-*","capacity":90909,"refill_rate":1,"interval_seconds":1}`},
		{"PUT", "/v1/policies/marker-policy", `{"match":"shared","capacity":90909,"refill_rate":1,"interval_seconds":1}`},
		{"PUT", "/v1/kv/shared", `"marker-value"`},
		{"PUT", "/v1/kv/marker-key", `"marker-value"`},
		{"POST", "/v1/kv/count/increment", `{"by":86420}`},
		{"PUT", "/v1/prices/shared", `{"currency":"USD","input_per_million":"86.42"}`},
		{"PUT", "/v1/prices/marker-model", `{"currency":"USD","input_per_million":"86.42"}`},
		{"POST", "/v1/usage", `{"event_id":"shared","agent":"shared","model":"marker-model","input_tokens":86420}`},
	} {
		if status, text := g.call(c[0], c[1], c[2], admin); status >= 300 {
			g.t.Fatalf("%v: %d %s", c, status, text)
		}
	}
	_, text := g.call("POST", "/v1/agents/marker-agent/reservations", `{"tokens":1}`, admin)
	_, text, _ = strings.Cut(text, `{"id":"`)
	g.hold, _, _ = strings.Cut(text, `"`)
}

// TestEveryRouteHasARow: a route without an entry in the matrix fails here.
func TestEveryRouteHasARow(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		routes := routesOfContract(t)
		for _, r := range routes {
			if _, ok := matrix[r]; !ok {
				t.Errorf("%s has no row in the matrix: say who may use it", r)
			}
		}
		for r := range matrix {
			if !slices.Contains(routes, r) {
				t.Errorf("%s is in the matrix, but no route", r)
			}
		}
	})
}

// TestRolesByRoute: every route with no key, a wrong key, and each role.
func TestRolesByRoute(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		g.furnish()
		for _, route := range routesOfContract(t) {
			a := matrix[route]
			method, _, _ := strings.Cut(route, " ")
			path := strings.NewReplacer("SHAREDKEY", "00000000000000aa", "SHAREDHOLD", strings.Repeat("0", 29)).Replace(a.path)
			var texts []string
			for _, key := range []string{"", "ock_0000000000000000_" + strings.Repeat("A", 43), g.key(own, access.Admin) + "x", "nonsense"} {
				status, text := g.call(method, path, a.body, key)
				if a.may == everybody {
					if status != http.StatusOK {
						t.Errorf("%s with key %q: %d %s", route, key, status, text)
					}
					continue
				}
				if status != http.StatusUnauthorized || !strings.Contains(text, "Www-Authenticate: Bearer") {
					t.Errorf("%s with key %q: %d", route, key, status)
				}
				texts = append(texts, text[strings.Index(text, `"detail"`):strings.Index(text, `,"request_id"`)])
			}
			if len(slices.Compact(texts)) > 1 {
				t.Errorf("%s tells one bad key from another: %q", route, texts)
			}
			for _, role := range unscopedRoles {
				status, text := g.call(method, path, a.body, g.key(own, role))
				may := a.may == everybody || slices.Contains(strings.Fields(a.may), string(role))
				if refused := status == http.StatusForbidden || status == http.StatusUnauthorized; may == refused {
					t.Errorf("%s as %s: %d, want admitted %v\n%s", route, role, status, may, text)
				}
				if status >= 500 {
					t.Errorf("%s as %s: %d %s", route, role, status, text)
				}
			}
		}
	})
}

// No response to a key of one tenant reveals or changes the data of another tenant.
func TestNoRouteShowsAnotherTenant(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		g.furnish()
		before := g.inventory()
		for _, route := range routesOfContract(t) {
			a := matrix[route]
			method, _, _ := strings.Cut(route, " ")
			path := strings.NewReplacer("SHAREDKEY", g.keys[foreign+"/consumer"].ID, "SHAREDHOLD", g.hold).Replace(a.path)
			for _, role := range access.Roles {
				if role == access.Admin || role == access.Operator && (strings.HasPrefix(path, "/v1/tenants") || path == "/metrics") {
					continue // this role may see the whole cluster
				}
				if route == "GET /v1/audit" {
					continue // a tenant's own attempts repeat what they asked for: TestTheAuditLogRecordsTheChanges
				}
				status, text := g.call(method, path, a.body, g.key(own, role))
				asked := strings.Contains(path, "marker") // the name asked for may be repeated
				if !asked && strings.Contains(text, "marker") || markedNumber.MatchString(text) {
					t.Errorf("%s as %s shows another tenant's: %d\n%s", route, role, status, text)
				}
				if asked && status != http.StatusForbidden && status != http.StatusNotFound {
					t.Errorf("%s as %s: %d %s", route, role, status, text)
				}
			}
		}
		if after := g.inventory(); after != before {
			t.Errorf("the other tenant's things were\n%s\nand are\n%s", before, after)
		}
	})
}

// inventory is all that the foreign tenant has.
func (g *gated) inventory() string {
	admin := g.key(foreign, access.TenantAdmin)
	var all []string
	for _, path := range []string{
		"/v1/policies", "/v1/kv?values=1", "/v1/keys", "/v1/stops", "/v1/prices", "/v1/usage", "/v1/usage/closing",
		"/v1/reservations/" + g.hold,
	} {
		status, text := g.call("GET", path, "", admin)
		if status != http.StatusOK {
			g.t.Fatalf("%s: %d", path, status)
		}
		_, body, _ := strings.Cut(text, "{")
		all = append(all, body)
	}
	v, _, err := g.node.public().ListAgents(g.t.Context(), api.Page{Tenant: foreign, Limit: 10})
	if err != nil {
		g.t.Fatal(err)
	}
	for _, a := range v {
		all = append(all, a.Agent+" "+string(rune('0'+a.Consumed%10)))
	}
	return strings.Join(all, "\n")
}

// A name that another tenant has gets the same response as a name that does not exist.
func TestAnAbsentThingLooksLikeAForeignOne(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		g.furnish()
		admin := g.key(own, access.TenantAdmin)
		for _, c := range [][3]string{
			{"GET", "/v1/kv/shared", "/v1/kv/absent"},
			{"DELETE", "/v1/kv/shared", "/v1/kv/absent"},
			{"GET", "/v1/policies/shared", "/v1/policies/absent"},
			{"DELETE", "/v1/policies/shared", "/v1/policies/absent"},
			{"GET", "/v1/agents/shared", "/v1/agents/absent"},
			{"GET", "/v1/tenants/" + foreign, "/v1/tenants/absent"},
			{"POST", "/v1/keys/" + g.keys[foreign+"/consumer"].ID + "/rotate", "/v1/keys/00000000000000aa/rotate"},
			{"DELETE", "/v1/keys/" + g.keys[foreign+"/consumer"].ID, "/v1/keys/00000000000000aa"},
			{"GET", "/v1/reservations/" + g.hold, "/v1/reservations/" + strings.Repeat("0", 29)},
			{"DELETE", "/v1/reservations/" + g.hold, "/v1/reservations/" + strings.Repeat("0", 29)},
		} {
			answer := func(path string) string {
				status, text := g.call(c[0], path, "", admin)
				_, body, _ := strings.Cut(text, "{")
				body, _, _ = strings.Cut(body, `,"request_id"`)
				name := path[strings.LastIndex(path, "/")+1:]
				return http.StatusText(status) + strings.ReplaceAll(body, name, "NAME")
			}
			if here, absent := answer(c[1]), answer(c[2]); here != absent {
				t.Errorf("%s %s: %s\nbut of a name nobody has: %s", c[0], c[1], here, absent)
			}
		}
	})
}

// TestAStreamShowsItsTenantAlone: a change stream has the changes of its own
// tenant, and ends with its key.
func TestAStreamShowsItsTenantAlone(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+g.node.HTTPAddr()+"/v1/kv?watch=1", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+g.key(own, access.ReadOnly))
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = resp.Body.Close() }()
		g.furnish()
		if status, text := g.call("PUT", "/v1/kv/mine", `"seen"`, g.key(own, access.Consumer)); status >= 300 {
			t.Fatal(status, text)
		}
		id := g.keys[own+"/read-only"].ID
		if status, text := g.call("DELETE", "/v1/keys/"+id, "", g.key(own, access.TenantAdmin)); status != http.StatusNoContent {
			t.Fatal(status, text)
		}
		text, err := io.ReadAll(resp.Body) // ends, as the key has
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(text), `"mine"`) || strings.Contains(string(text), "shared") || strings.Contains(string(text), "marker") {
			t.Errorf("the stream was\n%s", text)
		}
	})
}

// markedNumber finds the numbers that furnish stores, in any scale. The same digits inside a time or an ID do not count.
var markedNumber = regexp.MustCompile(`\b0*(90909|86420)0*\b|:864}`)
