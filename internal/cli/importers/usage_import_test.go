package importers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/progress"
	"github.com/openclaw/clawd/internal/cli/tabular"
	"github.com/openclaw/clawd/test/process"
)

// eventsOf reads all events of a file.
func eventsOf(text string) (all []filedEvent, columns string, err error) {
	t, err := tabular.New(strings.NewReader(text), tabular.Options{})
	if err != nil {
		return nil, "", err
	}
	u, err := NewUsageFile(t, UsageFormat{})
	if err != nil {
		return nil, "", err
	}
	for {
		e, err := u.next()
		if errors.Is(err, io.EOF) {
			return all, fmt.Sprint(u.describe()), nil
		}
		if err != nil {
			return all, "", err
		}
		all = append(all, e)
	}
}

func TestUsageFiles(t *testing.T) {
	const at = 1_795_168_800_000 // 2026-11-20T10:00:00Z
	event := func(id string, input, cached, output uint64) client.UsageEvent {
		e := client.UsageEvent{EventID: id, Agent: "alice", Model: "gpt-4o", OccurredAt: at}
		e.InputTokens, e.CachedInputTokens, e.OutputTokens = input, cached, output
		return e
	}
	for name, c := range map[string]struct {
		text string
		want client.UsageEvent
	}{
		"fields of the API": {
			`{"event_id":"e","agent":"alice","model":"gpt-4o","input_tokens":10,"cached_input_tokens":4,"output_tokens":5,"occurred_at":"2026-11-20T10:00:00Z"}`,
			event("e", 10, 4, 5),
		},
		"body of a request": {
			`{"events":[{"event_id":"e","agent":"alice","model":"gpt-4o","input_tokens":10,"output_tokens":5,"occurred_at":"2026-11-20T10:00:00Z"}]}`,
			event("e", 10, 0, 5),
		},
		"LiteLLM": {
			"request_id,user,total_tokens,prompt_tokens,completion_tokens,startTime,endTime,model\ne,alice,15,10,5,2026-11-20 10:00:00,2026-11-20 10:00:01,gpt-4o\n",
			event("e", 10, 0, 5),
		},
		"OpenAI counts cached tokens within the input": {
			`{"id":"e","user":"alice","created_at":1795168800,"model":"gpt-4o","usage":{"prompt_tokens":10,"completion_tokens":5,"prompt_tokens_details":{"cached_tokens":4}}}`,
			event("e", 10, 4, 5),
		},
		"Anthropic counts them beside it": {
			`{"id":"e","user":"alice","created_at":1795168800,"model":"gpt-4o","input_tokens":6,"cache_read_input_tokens":4,"cache_creation_input_tokens":2,"output_tokens":5}`,
			func() client.UsageEvent {
				e := event("e", 12, 4, 5)
				e.CacheWriteTokens = 2
				return e
			}(),
		},
		"images instead of tokens": {
			"id,user,time,model,images\ne,alice,1795168800,gpt-4o,2\n",
			func() client.UsageEvent {
				e := event("e", 0, 0, 0)
				e.Images = 2
				return e
			}(),
		},
		"CloudEvent": {
			`{"specversion":"1.0","id":"e","source":"/gw","type":"usage","time":"2026-11-20T10:00:00Z","data":{"agent":"alice","model":"gpt-4o","input_tokens":10}}`,
			event("e", 10, 0, 0),
		},
	} {
		got, columns, err := eventsOf(c.text)
		if err != nil || len(got) != 1 || got[0].UsageEvent != c.want {
			t.Errorf("%s: %v\ngot  %+v\nwant %+v\n%s", name, err, got, c.want, columns)
		}
		if err == nil && (got[0].source != "") != (name == "CloudEvent") {
			t.Errorf("%s: source %q", name, got[0].source)
		}
	}
	for text, want := range map[string]string{
		"agent,model,input_tokens\na,m,5\n":                                   "no column has the time",
		"time,model,input_tokens\n2026-11-20 10:00:00,m,5\n":                  "no column has the agent",
		"time,agent,input_tokens\n2026-11-20 10:00:00,a,5\n":                  "no column has the model",
		"time,agent,model\n2026-11-20 10:00:00,a,m\n":                         "input or output tokens",
		"time,agent,model,input_tokens\n2026-11-20 10:00:00,a,m,1.200\n":      "1.200 or 1200",
		"time,agent,model,input_tokens\n05/06/2026 10:00,a,m,5\n":             "day 5 of month 6",
		"time,agent,model,input_tokens\n2026-11-20 10:00:00,a,m,1.5\n":        `line 2: input_tokens is "1.5": want a whole number`,
		"time,agent,model,input_tokens\n2026-11-20 10:00:00,a,m,5\nx,a,m,5\n": `line 3: time is "x"`,
	} {
		if _, _, err := eventsOf(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// Events without an ID get the same one whatever the order and format of the file, and equal events
// get different ones.
func TestDerivedIDs(t *testing.T) {
	rows := []string{"2026-11-20 10:00:00,a,m,5", "2026-11-20 10:00:00,a,m,5", "2026-11-20 10:00:01,a,m,5", "2026-11-20 10:00:00,b,m,5"}
	ids := func(text string) (ids []string) {
		events, _, err := eventsOf(text)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range events {
			ids = append(ids, e.EventID)
		}
		slices.Sort(ids)
		return slices.Compact(ids)
	}
	first := ids("time,agent,model,input_tokens\n" + strings.Join(rows, "\n"))
	slices.Reverse(rows)
	var lines string
	for _, row := range rows {
		f := strings.Split(row, ",")
		lines += fmt.Sprintf(`{"tokens":{"x":1},"input_tokens":%s,"model":%q,"agent":%q,"time":"%sZ"}`+"\n", f[3], f[2], f[1], strings.Replace(f[0], " ", "T", 1))
	}
	if second := ids(lines); len(first) != len(rows) || !slices.Equal(first, second) {
		t.Errorf("%q\n%q", first, second)
	}
}

// billing bills events like a node: a request with an invalid event is rejected as a whole.
type billing struct {
	mu     sync.Mutex
	known  map[string]bool
	calls  int
	outage int // calls that fail
}

func (m *billing) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.calls++; m.outage > 0 && m.calls > 1 {
		m.outage--
		http.Error(w, "{}", http.StatusServiceUnavailable)
		return
	}
	var q wire.UsageRequest
	if err := json.NewDecoder(r.Body).Decode(&q); err != nil || len(q.Events) > wire.MaxUsageEvents {
		http.Error(w, "{}", http.StatusBadRequest)
		return
	}
	if i := slices.IndexFunc(q.Events, func(e wire.UsageEvent) bool { return e.Agent == "invalid" }); i >= 0 {
		w.Header().Set("Content-Type", wire.ContentTypeProblem)
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, `{"status":400,"field":"events[%d].agent","detail":"events[%[1]d].agent is wrong"}`, i)
		return
	}
	out := wire.UsageResponse{Results: make([]wire.UsageResult, len(q.Events))}
	for i, e := range q.Events {
		switch {
		case e.Agent == "late":
			out.Results[i].Problem = &wire.Problem{Code: wire.CodeEventTooOld, Detail: "any text"}
			out.Rejected++
		case m.known[e.EventID]:
			out.Duplicates++
		default:
			m.known[e.EventID] = true
			out.Accepted++
		}
	}
	_ = json.NewEncoder(w).Encode(out) // the test fails without it
}

func imported(t *testing.T, url, text string) (UsageReport, error) {
	t.Helper()
	cl, err := client.New(url, client.Options{MaxRetries: -1})
	if err != nil {
		t.Fatal(err)
	}
	i := &UsageImport{Client: cl, Line: progress.New(io.Discard), pause: func(context.Context, time.Duration) error { return nil }}
	return i.Run(t.Context(), usageFileOf(t, text))
}

func usageFileOf(t *testing.T, text string) *UsageFile {
	t.Helper()
	table, err := tabular.New(strings.NewReader(text), tabular.Options{})
	if err != nil {
		t.Fatal(err)
	}
	file, err := NewUsageFile(table, UsageFormat{})
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// An import counts each event once, reports each rejected one with its line, and survives an outage.
func TestImport(t *testing.T) {
	text := "time,agent,model,input_tokens\n"
	const rows = 3500
	for i := range rows {
		agent := "a"
		switch i {
		case 10, 2999:
			agent = "invalid"
		case 20:
			agent = "late"
		}
		text += fmt.Sprintf("2026-11-20 10:00:00,%s,m,%d\n", agent, i)
	}
	m := &billing{known: make(map[string]bool), outage: 3}
	server := httptest.NewServer(m)
	defer server.Close()
	for _, again := range []bool{false, true} {
		r, err := imported(t, server.URL, text)
		fresh, before := rows-3, 0
		if again {
			fresh, before = 0, rows-3
		}
		if err != nil || r.Input.Rows != rows || !r.SomeTooOld || r.Counted != fresh || r.Before != before || r.Rejected != 3 {
			t.Errorf("%+v, %v", r, err)
		}
		var reasons []string
		for _, reason := range r.Reasons {
			slices.Sort(reason.Lines)
			reasons = append(reasons, reason.String())
		}
		slices.Sort(reasons)
		if want := []string{"line 22: any text", "lines 12, 3001: agent is wrong"}; !slices.Equal(reasons, want) {
			t.Errorf("%q, want %q", reasons, want)
		}
	}
	if m.outage != 0 {
		t.Error("the outage was not noticed")
	}
}

func TestImportWithoutNode(t *testing.T) {
	unused, err := process.FreeAddr()
	if err != nil {
		t.Fatal(err)
	}
	_, err = imported(t, "http://"+unused, "time,agent,model,input_tokens\n2026-11-20 10:00:00,a,m,5\n")
	if !errors.Is(err, client.ErrUnreachable) {
		t.Error(err)
	}
}
