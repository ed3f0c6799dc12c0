//go:build system

package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

// exportedCall is a call of a model, as the provider answers it and as its export lists it.
type exportedCall struct {
	name, provider, model string
	options               string         // further members of the request
	answer                string         // members of the answer
	cells                 map[string]any // of a row with this call alone; numbers add up in a sum
}

type cells = map[string]any

const claudeUsage = `"input_tokens":90000,"output_tokens":2000`

var exportedCalls = []exportedCall{
	{
		name: "openai-cache", provider: "openai", model: "gpt-5.4",
		answer: `"usage":{"prompt_tokens":150000,"completion_tokens":900,"prompt_tokens_details":{"cached_tokens":40000}}`,
		cells:  cells{"input_tokens": 150000, "output_tokens": 900, "input_cached_tokens": 40000},
	},
	{
		name: "openai-long", provider: "openai", model: "gpt-5.4",
		answer: `"usage":{"prompt_tokens":300000,"completion_tokens":900}`,
		cells:  cells{"input_tokens": 300000, "output_tokens": 900},
	},
	{
		name: "openai-write", provider: "openai", model: "gpt-6-luna",
		answer: `"usage":{"prompt_tokens":200000,"completion_tokens":10,"prompt_tokens_details":{"cache_write_tokens":150000}}`,
		cells:  cells{"input_tokens": 200000, "output_tokens": 10, "input_cache_write_tokens": 150000},
	},
	{
		name: "openai-audio", provider: "openai", model: "gpt-audio",
		answer: `"usage":{"prompt_tokens":9000,"completion_tokens":800,"prompt_tokens_details":{"audio_tokens":7000},` +
			`"completion_tokens_details":{"audio_tokens":600}}`,
		cells: cells{"input_tokens": 9000, "output_tokens": 800, "input_audio_tokens": 7000, "output_audio_tokens": 600},
	},
	{
		name: "openai-flex", provider: "openai", model: "gpt-5.4", options: `"service_tier":"flex",`,
		answer: `"service_tier":"flex","usage":{"prompt_tokens":9000,"completion_tokens":800}`,
		cells:  cells{"input_tokens": 9000, "output_tokens": 800, "service_tier": "flex"},
	},
	{
		name: "openai-priority", provider: "openai", model: "gpt-5.4", options: `"service_tier":"priority",`,
		answer: `"service_tier":"priority","usage":{"prompt_tokens":9000,"completion_tokens":800}`,
		cells:  cells{"input_tokens": 9000, "output_tokens": 800, "service_tier": "priority"},
	},
	{
		name: "claude-cache", provider: "anthropic", model: "claude-haiku-5-5",
		answer: `"usage":{"input_tokens":20000,"output_tokens":2000,"cache_read_input_tokens":30000,"cache_creation_input_tokens":9000,` +
			`"cache_creation":{"ephemeral_5m_input_tokens":5000,"ephemeral_1h_input_tokens":4000}}`,
		cells: cells{
			"usage_input_tokens_no_cache": 20000, "usage_input_tokens_cache_read": 30000,
			"usage_input_tokens_cache_write_5m": 5000, "usage_input_tokens_cache_write_1h": 4000,
		},
	},
	{
		name: "claude-long", provider: "anthropic", model: "claude-haiku-5-5",
		answer: `"usage":{"input_tokens":250000,"output_tokens":2000}`,
		cells:  cells{"usage_input_tokens_no_cache": 250000, "context_window": "200k-1M"},
	},
	{
		name: "claude-fast", provider: "anthropic", model: "claude-opus-5-5", options: `"speed":"fast",`,
		answer: `"usage":{` + claudeUsage + `,"speed":"fast"}`, cells: cells{"speed": "fast"},
	},
	{
		name: "claude-region", provider: "anthropic", model: "claude-opus-5-5", options: `"inference_geo":"us",`,
		answer: `"usage":{` + claudeUsage + `,"inference_geo":"us"}`, cells: cells{"inference_geo": "us"},
	},
	{
		name: "claude-batch", provider: "anthropic", model: "claude-opus-5-5",
		answer: `"usage":{` + claudeUsage + `,"service_tier":"batch"}`, cells: cells{"usage_type": "batch"},
	},
	{
		name: "claude-search", provider: "anthropic", model: "claude-opus-5-5",
		answer: `"usage":{` + claudeUsage + `,"server_tool_use":{"web_search_requests":2}}`, cells: cells{"web_search_count": 2},
	},
	{
		name: "openrouter", provider: "openrouter", model: "openai/gpt-5.4",
		answer: `"usage":{"prompt_tokens":9000,"completion_tokens":800,"cost":0.0417}`,
		cells:  cells{"tokens_prompt": 9000, "tokens_completion": 800, "cost_total": "0.0417"},
	},
	{
		name: "cursor", provider: "anthropic", model: "claude-opus-5-5",
		answer: `"usage":{"input_tokens":500,"output_tokens":300,"cache_read_input_tokens":30000,"cache_creation_input_tokens":9000}`,
		cells:  cells{"Input (w/o Cache Write)": 500, "Output Tokens": 300, "Cache Read": 30000, "Input (w/ Cache Write)": 9000},
	},
}

// export returns a file with some calls of today, and how many those are.
func (c *exportedCall) export(agent string) (text string, calls int) {
	now := time.Now().UTC()
	day := now.Truncate(24 * time.Hour)
	var row cells
	calls = 3
	switch {
	case c.name == "cursor":
		row, calls = cells{"Date": now.Format(time.RFC3339), "User": agent, "Model": c.model}, 1
	case c.provider == "openrouter":
		row, calls = cells{"generation_id": "g", "created_at": now.Format(time.DateTime), "api_key_name": agent, "model_permaslug": c.model}, 1
	case c.provider == "openai":
		row = cells{
			"start_time": day.Unix(), "end_time": day.Unix() + 86400, "user_id": agent, "model": c.model, "num_model_requests": 1,
			"batch": "False", "service_tier": "default",
		}
	default:
		row = cells{
			"usage_date_utc": day.Format(time.DateOnly), "api_key": agent, "model_version": c.model, "usage_type": "standard",
			"context_window": "≤ 200k", "inference_geo": "global", "usage_input_tokens_no_cache": 90000, "usage_output_tokens": 2000,
		}
	}
	maps.Copy(row, c.cells)
	columns := slices.Sorted(maps.Keys(row))
	var values []string
	for _, column := range columns {
		if n, isCount := row[column].(int); isCount {
			row[column] = n * calls
		}
		values = append(values, fmt.Sprint(row[column]))
	}
	return strings.Join(columns, ",") + "\n" + strings.Join(values, ",") + "\n", calls
}

func (o *office) makeCall(c *exportedCall, agent string) {
	path := "/" + c.provider + "/v1/chat/completions"
	if c.provider == "anthropic" {
		path = "/anthropic/v1/messages"
	}
	body := fmt.Sprintf(`{"model":%q,%s"max_tokens":4000,"messages":[{"role":"user","content":%q}]}`, c.model, c.options, c.name)
	req, err := http.NewRequestWithContext(o.t.Context(), http.MethodPost, "http://"+o.gateway+path, strings.NewReader(body))
	o.check(err)
	req.Header.Set("X-Clawd-Agent", agent)
	resp, err := http.DefaultClient.Do(req)
	o.check(err)
	defer resp.Body.Close()
	if text, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode != http.StatusOK {
		o.t.Fatalf("%s: %s %s, %v", c.name, resp.Status, text, err)
	}
}

func (o *office) billOf(agent string) wire.Money {
	var bill wire.Statement
	o.check(json.Unmarshal([]byte(o.run("usage %s --output json", agent)), &bill))
	return bill.Total
}

func TestAnExportCostsWhatItsCallsCostThroughTheSidecar(t *testing.T) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		for _, c := range exportedCalls {
			if strings.Contains(string(body), `"content":"`+c.name+`"`) {
				w.Header().Set("Content-Type", "application/json")
				_, _ = fmt.Fprintf(w, `{"model":%q,%s}`, c.model, c.answer)
			}
		}
	}))
	defer provider.Close()
	o := &office{t: t, dir: t.TempDir()}
	var err error
	o.bin, err = cluster.Binary()
	o.check(err)
	o.gateway, err = process.FreeAddr()
	o.check(err)
	flags := []string{"--sidecar-addr", o.gateway}
	for _, name := range []string{"openai", "anthropic", "openrouter"} {
		flags = append(flags, "--sidecar-model", name+"="+provider.URL)
	}
	nodes := cluster.New(o.bin, o.dir, flags...)
	defer func() { o.check(nodes.Close()) }()
	n, err := nodes.Add("a")
	o.check(err)
	o.check(n.Start(t.Context()))
	o.env = append(os.Environ(), "CLAWD_ADDR=http://"+n.HTTP)
	o.run("price include")
	o.run("policy set all --match * --limit money=1000/month --yes")
	for _, c := range exportedCalls {
		export, calls := c.export("file:" + c.name)
		for range calls {
			o.makeCall(&c, "call:"+c.name)
		}
		o.write("export.csv", export)
		o.run("usage import export.csv")
		if imported, metered := o.billOf("file:"+c.name), o.billOf("call:"+c.name); imported != metered || metered == 0 {
			t.Errorf("%s: the export costs %v, and its calls cost %v:\n%s", c.name, imported, metered, export)
		}
	}
}
