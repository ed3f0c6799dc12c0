package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"pgregory.net/rapid"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/document"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/variant"
)

// However a file of policies was saved, it contains the same policies.
func TestPoliciesInEveryForm(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		capacity := rapid.Int64Range(1, 1_000_000).Draw(t, "capacity")
		want := client.Policy{
			Name: rapid.SampledFrom([]string{"paid", "2.10", "0012", "zoë", "no"}).Draw(t, "name"), Match: "team/🤖-*",
			Capacity: capacity, RefillRate: ratelimit.Whole(capacity), IntervalSeconds: ratelimit.Whole(3600),
		}
		want.Shadow = rapid.Bool().Draw(t, "shadow")
		var text, name string
		if rapid.Bool().Draw(t, "JSON") {
			encoded, err := json.MarshalIndent(client.PolicyList{Policies: []client.Policy{want}}, "", "\t")
			if err != nil {
				t.Fatal(err)
			}
			name, text = "policies.json", string(encoded)
			if rapid.Bool().Draw(t, "escapes of Python and PHP") {
				text = strings.NewReplacer("🤖", `\ud83e\udd16`, "/", `\/`, "ë", `\u00eb`).Replace(text)
			}
		} else {
			name = "policies.yaml"
			text = fmt.Sprintf("- name: %s\n  match: 'team/🤖-*'\n  capacity: %s\n  refill_rate: %s\n  interval_seconds: %s\n  shadow: %s\n",
				want.Name, variant.Number(t, capacity), variant.Number(t, capacity),
				rapid.SampledFrom([]string{"3600", "1h", "'3600'", "60 min", "3.6e3"}).Draw(t, "interval"),
				map[bool]string{true: rapid.SampledFrom([]string{"true", "yes", "On"}).Draw(t, "yes"), false: "no"}[want.Shadow])
		}
		f, err := document.Parse(name, variant.File(t, text))
		if err != nil {
			t.Fatalf("%s\n%v", text, err)
		}
		got, err := policiesOf(f)
		if err != nil || len(got) != 1 || !reflect.DeepEqual(got[0], want) {
			t.Fatalf("%s\n%+v %v, want %+v", text, got, err, want)
		}
	})
}

// However a configuration was saved, and in whatever source a setting is, the options are the same.
func TestConfigurationInEveryForm(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"CLAWD_HOT_AGENTS", "CLAWD_CLUSTER"} {
		t.Setenv(name, "") // restores it afterwards
	}
	rapid.Check(t, func(t *rapid.T) {
		agents := rapid.Int64Range(1, 10_000_000).Draw(t, "hot agents")
		cluster := rapid.SampledFrom([]string{"2.10", "clawd", "no", "0012"}).Draw(t, "cluster")
		level := rapid.SampledFrom([]string{"info", "warn"}).Draw(t, "level")
		lines := []string{
			"log_level: " + variant.Case(t, level), "log_format: " + variant.Case(t, "json"),
			"cache_size: " + rapid.SampledFrom([]string{"64MiB", "64mib", "64 Mi", "'67108864'", "0.0625GiB"}).Draw(t, "size"),
			"flush_interval: " + rapid.SampledFrom([]string{"1s", "1000ms", "1 second", "1.0s"}).Draw(t, "interval"),
			"console: " + rapid.SampledFrom([]string{"no", "false", "Off", `"no"`}).Draw(t, "console"),
			"default_policy: " + rapid.SampledFrom([]string{"1000/1h", "1000 / hour", "{capacity: 1000, refill_rate: 1e3, interval_seconds: 1h}"}).Draw(t, "policy"),
		}
		env := map[string]string{"CLAWD_HOT_AGENTS": "", "CLAWD_CLUSTER": ""}
		if rapid.Bool().Draw(t, "environment") {
			env = map[string]string{"CLAWD_HOT_AGENTS": variant.Value(t, variant.Number(t, agents)), "CLAWD_CLUSTER": variant.Value(t, cluster)}
		} else {
			lines = append(lines, "hot_agents: "+variant.Number(t, agents), "cluster: "+cluster)
		}
		for name, value := range env {
			if err := os.Setenv(name, value); err != nil {
				t.Fatal(err)
			}
		}
		path := filepath.Join(dir, "clawd.yaml")
		text := strings.Join(rapid.Permutation(lines).Draw(t, "order"), "\n")
		if err := os.WriteFile(path, variant.File(t, text), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg := &config{}
		flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
		cfg.declare(flags)
		if err := flags.Parse([]string{"--config", path}); err != nil {
			t.Fatal(err)
		}
		o, err := cfg.options()
		if err != nil {
			t.Fatalf("%s\n%q: %v", text, env, err)
		}
		if o.HotAgents != int(agents) || o.Cluster != cluster || cfg.settings.logLevel == "" || cfg.settings.logFormat != "json" || o.CacheBytes != 64<<20 ||
			o.FlushInterval.String() != "1s" || !o.NoConsole || o.DefaultPolicy.Limit() != (ratelimit.Policy{Capacity: 1000, RefillRate: ratelimit.Whole(1000), IntervalSeconds: ratelimit.Whole(3600)}).Limit() {
			t.Fatalf("%s\n%q: %+v", text, env, o)
		}
	})
}
