package config

import (
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/format/document"
	"github.com/openclaw/clawd/internal/format/glob"
	"github.com/openclaw/clawd/internal/protocol/envoy/descriptor"
	"github.com/openclaw/clawd/ratelimit"
)

func translate(text []byte) ([]ratelimit.Policy, []Remark, error) {
	f, err := document.Parse("f", text)
	if err != nil {
		return nil, nil, err
	}
	limits, err := Translate(f)
	if err != nil {
		return nil, nil, err
	}
	return limits.Policies, limits.Remarks, nil
}

// branch is a descriptor of a file.
type branch struct {
	Key      string         `json:"key"`
	Value    string         `json:"value"`
	Limit    map[string]any `json:"rate_limit"`
	Children []branch       `json:"descriptors"`
}

// randomBranches lists exact values before wildcards, and those before keys without a value.
func randomBranches(rng *rand.Rand, depth int) (list []branch) {
	for _, key := range []string{"j", "k"} {
		for _, value := range []string{"a", "a/b", "a/*", "a*", "*b", ""} {
			if depth == 0 || rng.IntN(4) > 0 {
				continue
			}
			b := branch{Key: key, Value: value, Children: randomBranches(rng, depth-1)}
			if rng.IntN(2) == 0 {
				b.Limit = map[string]any{"unit": "second", "requests_per_unit": 1 + rng.Int64N(1e9)}
			}
			list = append(list, b)
		}
	}
	return list
}

// The oracle is the documented search of envoyproxy/ratelimit: one descriptor on each level, and the limit of the last one.
func TestPoliciesMatchAsTheTreeDoes(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 0))
		tree := randomBranches(rng, 3)
		domain := strings.Repeat("d", []int{1, 100, 120}[seed%3]) // so that patterns need an alias
		text, _ := json.Marshal(map[string]any{"domain": domain, "descriptors": tree})
		policies, remarks, err := translate(text)
		if err != nil || len(remarks) > 0 {
			t.Fatal(seed, remarks, err)
		}
		table := ratelimit.NewTable(policies, ratelimit.Policy{})
		for range 300 {
			at, name := branch{Children: tree}, []byte(domain)
			for range 1 + rng.IntN(3) {
				key, value := []string{"j", "k"}[rng.IntN(2)], []string{"a", "a/b", "a/c", "a/cb", "ab", "ac", "b", "c"}[rng.IntN(8)]
				at, name = at.next(key, value), descriptor.AppendEntry(name, key, value)
			}
			want, _ := at.Limit["requests_per_unit"].(int64)
			c, _ := table.Lookup(string(name))
			if got := c.Policy.Capacity; got != want && (want != 0 || c.Policy.Envoy.Always != ratelimit.AlwaysAllow) {
				t.Fatalf("seed %d: %s has the limit %d of %s, want %d", seed, name, got, c.Policy.Name, want)
			}
		}
	}
}

func (b branch) next(key, value string) branch {
	for _, c := range b.Children {
		if c.Key == key && (c.Value == "" || glob.Match(c.Value, value)) {
			return c
		}
	}
	return branch{}
}

const (
	head   = "domain: d\ndescriptors:\n"
	hourly = "rate_limit: {unit: HOUR, requests_per_unit: 1}"
)

// complaints are descriptors, and the beginning of their error or remark.
var complaints = [][2]string{
	{"- {value: a}", "f:3 key is missing"},
	{"- a", "f:3 a descriptor must be a map"},
	{"  key: a", "f:3 descriptors must be a list"},
	{"- {key: a}\n- {key: a}", "f:4 the descriptor matches the same as that in f:3"},
	{"- {key: a, shadow_mode: maybe}", "f:3 shadow_mode must be true or false"},
	{"- {key: a, rate_limit: {unit: eon}}", "f:3 unit must be"},
	{"- {key: a, rate_limit: {unit: day, unlimited: yes}}", "f:3 unit must be"},
	{"- {key: a, rate_limit: {unit: day, requests_per_unit: -1}}", "f:3 requests_per_unit must be"},
	{"- {key: a, rate_limit: {unit: day, name: x, replaces: [{name: x}]}}", "f:3 replaces must name another limit"},
	{"- {key: a, rate_limit: {unit: day, replaces: [{name: x}]}}", "f:3 replaces is ignored"},
	{"- key: a\n  quota_mode: true", "f:4 quota_mode is not supported"},
	{"- key: a\n  metadata: {a: b}", "f:4 metadata is not supported"},
	{"- key: a\n  ratelimit: {}", "f:4 ratelimit is not known"},
	{"- {key: a*}", "f:3 key begins with clawd. or has a wildcard"},
	{"- {key: clawd.hold}", "f:3 key begins with clawd."},
	{"- {key: a, value: b*}\n- {key: a, value: bc*}", "f:4 the descriptor wins over the wildcard in line 3"},
	{"- {key: a, value: b*, share_threshold: true, descriptors: [{key: c, " + hourly + "}]}", "f:3 the descriptor has share_threshold for only some"},
	{"- {key: " + strings.Repeat("a", 3000) + ", " + hourly + "}", "f:3 the descriptor gets no policy"},
}

func TestComplaintsNameTheLine(t *testing.T) {
	for _, c := range complaints {
		_, remarks, err := translate([]byte(head + c[0]))
		if len(remarks) == 1 {
			err = &remarks[0].Error
		}
		if err == nil || !strings.HasPrefix(err.Error(), c[1]) {
			t.Errorf("%s: got %v %v, want %s", c[0], err, remarks, c[1])
		}
	}
}

// Envoy Gateway writes all members, and the name of a route as key and as value.
func TestConfigurationOfEnvoyGateway(t *testing.T) {
	const route = "httproute/store/cart/rule/0/match/0/*"
	policies, remarks, err := translate([]byte(strings.ReplaceAll(`
name: store/edge/https
domain: store/edge/https
descriptors:
  - key: ROUTE
    value: ROUTE
    rate_limit: null
    metadata: {}
    descriptors:
      - key: remote_address
        value: ""
        rate_limit: {requests_per_unit: 9, unit: SECOND, unlimited: false, name: "", replaces: []}
        descriptors: []
        quota_mode: false
`, "ROUTE", route)))
	if err != nil || len(remarks) > 0 {
		t.Fatal(remarks, err)
	}
	name := descriptor.AppendEntry(descriptor.Append(nil, "store/edge/https"), route, route)
	c, _ := ratelimit.NewTable(policies, ratelimit.Policy{}).Lookup(string(descriptor.AppendEntry(name, "remote_address", "::1")))
	if c.Policy.Capacity != 9 || !c.Policy.FixedWindow() {
		t.Errorf("%+v", c.Policy)
	}
}

func FuzzTranslate(f *testing.F) {
	for _, c := range complaints {
		f.Add([]byte(head + c[0]))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		policies, _, _ := translate(text)
		table := ratelimit.NewTable(policies, ratelimit.Policy{})
		for _, p := range policies {
			if _, source := table.Lookup(p.Match); p.Validate() != nil || source == ratelimit.SourceDefault {
				t.Fatalf("%+v", p)
			}
		}
	})
}
