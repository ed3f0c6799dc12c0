package service

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// restUser sends JSON to the routes of a service, without a socket.
type restUser struct {
	t       *testing.T
	service Public
	routes  http.Handler
}

// withoutProcess is the backend of the routes. The operations on a process, which a node adds, are missing.
type withoutProcess struct {
	Public
	processOperations
}

type processOperations interface {
	api.Health
	Leave(ctx context.Context) error
	Backup(ctx context.Context, directory string) (wire.BackupResponse, error)
	WriteBackup(ctx context.Context, w io.Writer) error
	Pulses(ctx context.Context, after uint64, all bool) (string, []wire.Pulse, <-chan struct{})
}

// newRestUser starts a service on which agents have 1000 tokens an hour, as on a new node.
func newRestUser(t *testing.T) restUser {
	t.Helper()
	hourly := ratelimit.Policy{Name: "default", Capacity: 1000, RefillRate: ratelimit.Whole(1000), IntervalSeconds: ratelimit.Whole(3600)}
	return newRestUserWith(t, hourly)
}

func newRestUserWith(t *testing.T, defaultPolicy ratelimit.Policy) restUser {
	t.Helper()
	t.Parallel()
	service := newServiceWith(t, defaultPolicy).Public()
	return restUser{t, service, must(api.NewPublic(api.Options{Public: withoutProcess{Public: service}}))}
}

// catchUp does once what the loops of a node do in the background.
func (u restUser) catchUp() {
	r, now := u.service.replica, u.service.Now()
	r.Tick(now)
	must(r.Rights.Tick(now))
	must(0, flush(r, now))
}

// eventually repeats the background work until a condition holds.
func (u restUser) eventually(what string, holds func() bool) {
	u.t.Helper()
	for round := 0; !holds(); round++ {
		if round == 100 {
			u.t.Fatalf("not within 100 flushes: %s", what)
		}
		u.catchUp()
	}
}

// divideStrictLimits lets the service accept strict policies.
func (u restUser) divideStrictLimits() {
	u.t.Helper()
	u.eventually("the node has divided the strict limits", func() bool {
		ready, _, err := u.service.replica.Rights.Prepare(u.service.Now())
		return ready && err == nil
	})
}

// exchange makes one request.
func (u restUser) exchange(method, path string, body any) *httptest.ResponseRecorder {
	var content io.Reader
	if body != nil {
		content = bytes.NewReader(must(json.Marshal(body)))
	}
	request := httptest.NewRequestWithContext(u.t.Context(), method, "http://localhost"+path, content)
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	response := httptest.NewRecorder()
	u.routes.ServeHTTP(response, request)
	return response
}

// call makes one request and decodes its answer.
func call[T any](u restUser, method, path string, body any) (status int, answer T) {
	u.t.Helper()
	response := u.exchange(method, path, body)
	if response.Body.Len() > 0 {
		if err := json.Unmarshal(response.Body.Bytes(), &answer); err != nil {
			u.t.Fatalf("%s %s: %v in %s", method, path, err, response.Body)
		}
	}
	return response.Code, answer
}

// consume reports whether an agent gets some tokens.
func (u restUser) consume(agent string, tokens int64) bool {
	u.t.Helper()
	status, d := call[wire.Decision](u, http.MethodPost, "/v1/agents/"+agent+"/consume", map[string]int64{"tokens": tokens})
	if status != http.StatusOK && status != http.StatusTooManyRequests {
		u.t.Fatalf("consume answered %d", status)
	}
	return d.Allowed
}

func (u restUser) explanation(agent, query string) wire.Explanation {
	u.t.Helper()
	status, x := call[wire.Explanation](u, http.MethodGet, "/v1/agents/"+agent+"/explain"+query, nil)
	if status != http.StatusOK {
		u.t.Fatalf("explain %s answered %d", agent, status)
	}
	return x
}

// send takes a request such as "POST usage".
func (u restUser) send(want int, request, body string) map[string]any {
	u.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	var in any
	if body != "" {
		in = json.RawMessage(body)
	}
	status, answer := call[map[string]any](u, method, "/v1/"+path, in)
	if status != want {
		u.t.Fatalf("%s %s: %d %v, want %d", request, body, status, answer, want)
	}
	return answer
}

// hold opens a hold, and returns the request that settles it.
func (u restUser) hold(agent, body string) string {
	u.t.Helper()
	return fmt.Sprintf("POST reservations/%s/settle", u.send(201, "POST agents/"+agent+"/reservations", body)["id"])
}

// left lists what each limit of an agent has left.
func (u restUser) left(agent string) string {
	_, a := call[wire.Agent](u, http.MethodGet, "/v1/agents/"+agent, nil)
	var all []string
	for i := range a.Limits {
		all = append(all, a.Limits[i].Remaining.String())
	}
	return strings.Join(all, " ")
}

func (u restUser) wantLeft(agent, want string) {
	u.t.Helper()
	if got := u.left(agent); got != want {
		u.t.Errorf("%s has %s left, want %s", agent, got, want)
	}
}
