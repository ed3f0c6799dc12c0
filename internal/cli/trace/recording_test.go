package trace

import (
	"bytes"
	"compress/gzip"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/klauspost/compress/zstd"
	"pgregory.net/rapid"

	"github.com/openclaw/clawd/internal/cli/tabular"
)

func recordingOf(t *testing.T, text string, s Source) *Recording {
	t.Helper()
	s.Input, s.File, s.Scale = strings.NewReader(text), "file", 1
	r, err := s.Read()
	if err != nil {
		t.Fatalf("%.200q: %v", text, err)
	}
	return r
}

// shown lists the requests of a recording: second, agent, tokens, money.
func shown(r *Recording) string {
	var all []string
	for _, q := range r.Requests {
		all = append(all, fmt.Sprintf("%s %s %d×%d", time.Unix(0, q.At).UTC().Format("15:04:05.000"), r.Agents[q.Agent], q.Count, q.Tokens))
	}
	return strings.Join(all, ", ")
}

// The rows are invented. The columns are those that the products document.
func TestExports(t *testing.T) {
	for name, c := range map[string]struct{ text, want string }{
		"LiteLLM spend logs": {
			"request_id,call_type,api_key,spend,total_tokens,prompt_tokens,completion_tokens,startTime,endTime,model,user,team_id\n" +
				"r1,acompletion,88dc28,0.00123,28,20,8,2026-11-20 10:00:00.123,2026-11-20 10:00:01.500,gpt-4o,alice,t1\n",
			"10:00:00.123 alice 1×28",
		},
		"LiteLLM without users": {
			`[{"request_id":"r1","api_key":"88dc28","spend":0.00123,"total_tokens":28,"startTime":"2026-11-20T10:00:00.123000Z","user":""}]`,
			"10:00:00.123 88dc28 1×28",
		},
		"Helicone": {
			`{"request_id":"r1","request_created_at":"2024-05-29T13:46:19.963Z","prompt_tokens":10,"completion_tokens":5,"request_user_id":"alice"}`,
			"13:46:19.963 alice 1×15",
		},
		"Langfuse": {
			"id,trace_id,type,start_time,end_time,name,provided_model_name,user_id\no1,t1,GENERATION,2024-05-29 13:46:19.963000,2024-05-29 13:46:20.963000,chat,gpt-4o,alice\n",
			"13:46:19.963 alice 1×1",
		},
		"Envoy as JSON": {
			`{"start_time":"2026-11-20T10:00:00.123Z","response_code":200,"duration":812,"x_forwarded_for":"192.0.2.1, 10.0.0.1"}`,
			"10:00:00.123 192.0.2.1 1×1",
		},
		"Envoy as text": {
			`[2026-11-20T10:00:00.310Z] "POST /v1 HTTP/2" 204 - 154 0 226 100 "192.0.2.1" "curl" "cc21d9b0" "llm" "tcp://10.0.2.1:80"`,
			"10:00:00.310 192.0.2.1 1×1",
		},
		"nginx with and without users": {
			`192.0.2.1 - - [20/Nov/2026:12:00:02 +0200] "GET / HTTP/1.1" 200 12 "-" "x"` + "\n" + `192.0.2.1 - alice [20/Nov/2026:10:00:01 +0000] "GET / HTTP/1.1" 200 12 "-" "x"` + "\n",
			"10:00:01.000 alice 1×1, 10:00:02.000 192.0.2.1 1×1",
		},
		"ALB counts the arrival": {
			`http 2026-11-20T10:00:00.120000Z app/llm/0123 192.0.2.1:40000 10.0.0.5:8000 0.001 0.812 0.000 200 200 512 2048 "POST http://llm.example.com:80/ HTTP/1.1" "python/3" - - arn "Root=1-0" "-" "-" 0 2026-11-20T09:59:59.300000Z "forward" "-" "-" "10.0.0.5:8000" "200" "-" "-"`,
			"09:59:59.300 192.0.2.1 1×1",
		},
		"CloudFront": {
			"#Version: 1.0\n#Fields: date time x-edge-location sc-bytes c-ip\n2026-11-20\t10:00:00\tFRA\t5\t192.0.2.1\n",
			"10:00:00.000 192.0.2.1 1×1",
		},
		"failed calls":          {"time,user,total_tokens,spend\n2026-11-20 10:00:00,zoe\u0308,n/a,#REF!\n", "10:00:00.000 zoë 1×0"},
		"any name for the time": {"Zeitpunkt;Kunde;agent\n20.11.2026 10:00:00;5;a\n", "10:00:00.000 a 1×1"},
		"totals per second":     {"time,agent,requests,tokens\n2026-11-20 10:00:01,a,2,10\n2026-11-20 10:00:00,a,3,30\n", "10:00:00.000 a 3×10, 10:00:01.000 a 2×5"},
	} {
		if got := shown(recordingOf(t, c.text, Source{})); got != c.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, c.want)
		}
	}
}

func TestNamedColumns(t *testing.T) {
	const text = "opened,closed,who,size\n2026-11-20 10:00:00,2026-11-20 11:00:00,a,5\n"
	s := Source{Columns: map[string]string{"time": "closed", "agent": "who", "tokens": "Size"}}
	if got := shown(recordingOf(t, text, s)); got != "11:00:00.000 a 1×5" {
		t.Error(got)
	}
	s.Columns["agent"], s.Columns["tokens"] = "-", "-"
	if got := shown(recordingOf(t, text, s)); got != "11:00:00.000  1×1" {
		t.Error(got)
	}
}

// A file that can mean two things is an error that says so.
func TestUnclearFiles(t *testing.T) {
	for text, want := range map[string]string{
		"opened,closed\n2026-11-20 10:00:00,2026-11-20 11:00:00\n":          "several columns can be the time: opened, closed",
		"time,agent\n05/06/2026 10:00,a\n":                                  "column time: \"05/06/2026 10:00\" can be day 5 of month 6, or day 6 of month 5",
		"timestamp,agent\n0,a\n500,a\n":                                     "column timestamp: \"0\" can be seconds or milliseconds",
		"start_time,end_time,num_model_requests\n1730419200,1730505600,5\n": "total of 24h0m0s in the column num_model_requests",
		"time,requests\n2026-11-20 10:00:00,5\n2026-11-20 10:01:00,5\n":     "total of 1m0s",

		"name,agent\nx,a\n": "no column has times such as 2026-01-31T12:00:00Z: the columns are name, agent",

		"time,agent\n2026-11-20 10:00:00,a\nx,a\ny,a\n":                                          "2 of 3 rows cannot be read: line 3: time is \"x\": want a time such as",
		"time,agent,agent\n2026-11-20 10:00:00,a,b\n":                                            "two columns are named \"agent\"",
		"time,agent\n2026-11-20 10:00:00,zo\xeb\n":                                               "not UTF-8",
		"time,agent\n2026-11-20 10:00:00,a\n2026-11-20 10:00:00,a\n2026-11-20 10:00:00,zo\xeb\n": "line 4: agent is",
		"time;agent;tokens\n2026-11-20 10:00:00;a;5\n2026-11-20 10:00:00;a;1.234\n":              "line 3: tokens: \"1.234\" can be 1.234 or 1234",
		"time,agent,total_tokens\n2026-11-20 10:00:00,a,many\n":                                  "line 2: tokens is \"many\": want a whole number",
	} {
		s := Source{File: "file", Input: strings.NewReader(text)}
		if _, err := s.Read(); !errors.Is(err, ErrSource) || !strings.Contains(err.Error(), want) || !strings.HasPrefix(err.Error(), "file: ") {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestSkippedRowsAreCounted(t *testing.T) {
	r := recordingOf(t, "time,agent\n2026-11-20 10:00:00,a\nTotal,1\n2026-11-20 10:00:01,a\n2026-11-20 10:00:02,a\n", Source{})
	want := []tabular.Reason{{Text: `time is "Total": want a time such as 2026-01-31T12:00:00Z`, Rows: 1, Lines: []int{3}}}
	if r.Input.Rows != 4 || r.Input.Skipped != 1 || !reflect.DeepEqual(r.Input.Reasons, want) {
		t.Errorf("%+v", r.Input)
	}
}

// writing is how somebody saves the same requests.
type writing struct {
	json, gzip, zstd, utf16, bom, title, reversed, crlf bool
	separator                                           rune
	instant                                             func(time.Time) string
	header                                              []string
}

func drawWriting(t *rapid.T) writing {
	flag := rapid.Bool()
	return writing{
		json: flag.Draw(t, "json"), gzip: flag.Draw(t, "gzip"), zstd: flag.Draw(t, "zstd"), utf16: flag.Draw(t, "utf16"), bom: flag.Draw(t, "bom"),
		title: flag.Draw(t, "title"), reversed: flag.Draw(t, "reversed"), crlf: flag.Draw(t, "crlf"),
		separator: rapid.SampledFrom([]rune{',', ';', '\t', '|'}).Draw(t, "separator"),
		instant: rapid.SampledFrom([]func(time.Time) string{
			func(at time.Time) string { return at.Format(time.RFC3339Nano) },
			func(at time.Time) string {
				return at.In(time.FixedZone("", -5*3600)).Format("2006-01-02 15:04:05.000-07:00")
			},
			func(at time.Time) string { return at.Format("2006-01-02 15:04:05.000") },
			func(at time.Time) string { return at.Format("02.01.2006 15:04:05.000") },
			func(at time.Time) string { return strconv.FormatInt(at.UnixMilli(), 10) },
			func(at time.Time) string { return strconv.FormatInt(at.UnixMicro(), 10) },
			func(at time.Time) string { return strconv.FormatInt(at.UnixNano(), 10) },
			func(at time.Time) string { return fmt.Sprintf("%d.%03d", at.Unix(), at.UnixMilli()%1000) },
		}).Draw(t, "instant"),
		header: rapid.SampledFrom([][]string{{"time", "agent", "tokens"}, {"Timestamp", "User ID", "Total Tokens"}, {"startTime", "user", "total_tokens"}}).Draw(t, "header"),
	}
}

func (w *writing) write(t *rapid.T, r *Recording, order []int) []byte {
	rows := make([][]string, 0, len(r.Requests))
	for _, q := range r.Requests {
		row := []string{w.instant(time.Unix(0, q.At).UTC()), r.Agents[q.Agent], strconv.FormatInt(q.Tokens, 10)}
		rows = append(rows, []string{row[order[0]], row[order[1]], row[order[2]]})
	}
	header := []string{w.header[order[0]], w.header[order[1]], w.header[order[2]]}
	if w.reversed {
		for i, j := 0, len(rows)-1; i < j; i, j = i+1, j-1 {
			rows[i], rows[j] = rows[j], rows[i]
		}
	}
	var b bytes.Buffer
	if w.json {
		for _, row := range rows {
			object := map[string]any{"id": "x"}
			for i, name := range header {
				object[name] = row[i]
			}
			if err := json.NewEncoder(&b).Encode(object); err != nil {
				t.Fatal(err)
			}
		}
	} else {
		if w.title {
			b.WriteString("All requests\n\n")
		}
		c := csv.NewWriter(&b)
		c.Comma, c.UseCRLF = w.separator, w.crlf
		if err := c.WriteAll(append([][]string{header}, rows...)); err != nil {
			t.Fatal(err)
		}
	}
	text := b.String()
	if w.bom || w.utf16 {
		text = "\ufeff" + text
	}
	out := []byte(text)
	if w.utf16 {
		out = out[:0:0]
		for _, u := range utf16.Encode([]rune(text)) {
			out = append(out, byte(u), byte(u>>8))
		}
	}
	return w.compress(t, out)
}

func (w *writing) compress(t *rapid.T, b []byte) []byte {
	var packed bytes.Buffer
	var z io.WriteCloser
	var err error
	switch {
	case w.gzip:
		z = gzip.NewWriter(&packed)
	case w.zstd:
		z, err = zstd.NewWriter(&packed)
	default:
		return b
	}
	if err == nil {
		_, err = z.Write(b)
	}
	if err = errors.Join(err, z.Close()); err != nil {
		t.Fatal(err)
	}
	return packed.Bytes()
}

// However the requests are saved, the recording is the same.
func TestSameRequestsHoweverSaved(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := &Recording{Agents: []string{"alice", "zoë", "a;b|c,d", "=1+1 \"x\""}}
		at := time.Date(2026, 11, 20, 10, 0, 0, 0, time.UTC)
		for range rapid.IntRange(1, 30).Draw(t, "requests") {
			at = at.Add(time.Duration(rapid.IntRange(1, 90_000).Draw(t, "gap")) * time.Millisecond)
			want.Requests = append(want.Requests, Request{
				At: at.UnixNano(), Agent: int32(rapid.IntRange(0, len(want.Agents)-1).Draw(t, "agent")), Count: 1, Tokens: rapid.Int64Range(0, 5000).Draw(t, "tokens"),
			})
		}
		w := drawWriting(t)
		order := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "order"), 0)).Perm(3)
		file := w.write(t, want, order)
		s := Source{File: "file", Input: bytes.NewReader(file)}
		got, err := s.Read()
		if err != nil {
			t.Fatalf("%v\n%q", err, file)
		}
		if shown(got) != shown(want) {
			t.Fatalf("%s, want %s\n%q", shown(got), shown(want), file)
		}
	})
}

func FuzzSource(f *testing.F) {
	for i := range Formats {
		f.Add(i, []byte("TIMESTAMP,Model,window_start_s,client,rate_rps,cv,requests,second\n2023-11-16 18:17:03,1,a,0,b,1,1,1\n"))
		f.Add(i, []byte("{\"timestamp\": 0}\n"))
	}
	f.Fuzz(func(t *testing.T, i int, b []byte) {
		s := Source{File: "file", Input: bytes.NewReader(b), Seconds: 10, Scale: 1e-3}
		if i >= 0 && i < len(Formats) {
			s.Format = Formats[i]
		}
		r, err := s.Read()
		if err != nil {
			return
		}
		for k, q := range r.Requests {
			if q.At < 0 || q.Count < 0 || q.Tokens < 0 || q.Money < 0 || int(q.Agent) >= len(r.Agents) || k > 0 && r.Requests[k-1].At > q.At {
				t.Fatalf("request %d: %+v", k, q)
			}
		}
	})
}

func TestCommittedTraces(t *testing.T) {
	for name, want := range map[string]int64{
		"azure_llm_2023_conv_1s.csv.gz":    19366,
		"servegen_msmall_agents_1s.csv.gz": 522649,
	} {
		r, err := (&Source{File: "../../../testdata/traces/" + name}).Read()
		if err != nil {
			t.Fatal(err)
		}
		if r.Count() != want || r.Input.Skipped != 0 {
			t.Errorf("%s: %d requests, want %d; %d rows were skipped", name, r.Count(), want, r.Input.Skipped)
		}
	}
}
