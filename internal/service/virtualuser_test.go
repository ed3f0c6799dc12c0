package service

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/ratelimit"
)

var thousandAnHour = ratelimit.Policy{Name: "default", Capacity: 1000, RefillRate: ratelimit.Whole(1000), IntervalSeconds: ratelimit.Whole(3600)}

// newVirtualUser returns the user of a new service in a bubble of testing/synctest.
func newVirtualUser(t *testing.T, defaultPolicy ratelimit.Policy) restUser {
	t.Helper()
	service := newServiceWith(t, defaultPolicy).Public()
	return restUser{t: t, service: service, routes: must(api.NewPublic(api.Options{Public: withoutProcess{Public: service}}))}
}

// keyHolder sends requests with API keys.
type keyHolder struct {
	restUser
	admin string // the first key of the service
}

func newKeyHolder(t *testing.T) keyHolder {
	t.Helper()
	u := newVirtualUser(t, thousandAnHour)
	u.routes = must(api.NewPublic(api.Options{Public: withoutProcess{Public: u.service}, Gate: u.service.Guard}))
	u.divideStrictLimits() // for the budgets of keys
	owner, _ := u.service.Guard.Identify(nil, access.Local, u.service.Now().Wall)
	return keyHolder{u, must(u.service.Admin.CreateAPIKey(t.Context(), owner, wire.NewAPIKey{Role: "admin"})).Key}
}

// issue lets the administrator create a key.
func (h keyHolder) issue(body string) (key wire.APIKey) {
	h.t.Helper()
	h.expect(http.StatusCreated, "POST", "/v1/keys", body, h.admin, &key)
	return key
}

// expect makes a request that must get a status, and decodes the body into out unless that is nil. header has names and values.
func (h keyHolder) expect(status int, method, path, body, key string, out any, header ...string) {
	h.t.Helper()
	request := httptest.NewRequestWithContext(h.t.Context(), method, "http://localhost"+path, strings.NewReader(body))
	request.Header.Set("Authorization", "Bearer "+key)
	request.Header.Set("Content-Type", "application/json")
	for pair := range slices.Chunk(header, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	response := httptest.NewRecorder()
	h.routes.ServeHTTP(response, request)
	if response.Code != status {
		h.t.Fatalf("%s %s %s: %d %s, want %d", method, path, body, response.Code, response.Body, status)
	}
	if out != nil {
		must(0, json.Unmarshal(response.Body.Bytes(), out))
	}
}
