package api_test

import (
	"testing"

	"github.com/openclaw/clawd/api"
)

func TestAssignments(t *testing.T) {
	const bad = `{"type":"about:blank","title":"Bad Request","status":400,"detail":"`
	const conflict = `{"type":"about:blank","title":"Conflict","status":409,"detail":"`
	const one, many = "PUT /v1/agents/a/policy", "POST /v1/assignments"
	newBench(t, api.Options{}).run([]exchange{
		{one, `{"policy":"pro","limits":{"m":"2.50"},"month_start":15}`, nil, 200, `{"agent":"a","policy":"pro","limits":{"m":2.5},"month_start":15,"changed":true}`},
		{one, `{}`, nil, 400, bad + "policy is missing…"},
		{one, `{"policy":""}`, nil, 400, bad + "policy is empty…"},
		{one, `{"policy":"pro","limits":{"m":null}}`, nil, 400, bad + "limits has null…"},
		{one, `{"policy":"pro","limits":{"m":-1}}`, nil, 400, bad + "…"},
		{one, `{"agent":"b","policy":"pro"}`, nil, 400, bad + "agent is…"},
		{one, `{"policy":"team"}`, nil, 409, conflict + "…"},
		{"PUT /v1/agents/a*/policy", `{"policy":"pro"}`, nil, 400, bad + "agent is a pattern…"},
		{"GET /v1/agents/a/policy", "", nil, 200, `{"agent":"a","policy":"pro"}`},
		{"GET /v1/agents/unknown/policy", "", nil, 404, `{"type":"about:blank","title":"Not Found",…`},
		{"DELETE /v1/agents/a/policy", "", nil, 200, `{"agent":"a","policy":"","changed":false}`},
		{"GET /v1/assignments?limit=1&policy=pro", "", nil, 200, `{"assignments":[{"agent":"a","policy":"pro"}],"next":"a"}`},
		{many, `{"assignments":[{"agent":"a","policy":"pro"}]}`, nil, 200, `{"results":[{"agent":"a","policy":"pro","changed":true}]}`},
		{many, `{"assignments":[{"agent":"a"}]}`, nil, 400, bad + "assignments[0].policy is missing…"},
		{many, `{"assignments":[{"agent":"\u00e9","policy":""},{"agent":"e\u0301","policy":""}]}`, nil, 400, bad + "assignments[1].agent is…"},
		{many, `{"assignments":[{"agent":"a","policy":""},{"agent":"b","policy":"team"}]}`, nil, 409, conflict + "assignments[1] has a conflict…"},
	})
}
