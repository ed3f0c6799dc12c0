package adapter

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
	"github.com/openclaw/clawd/sidecar"
)

const testBase, testProxy = "http://127.0.0.1:1/key/KEY/", "http://SESSION:PASSWORD@127.0.0.1:2"

// testWiring returns the wiring for variables, the lines of a .env file and values of --model, each separated by spaces.
func testWiring(t *testing.T, env, dotenv, models string, intercept bool) *wiring.Wiring {
	t.Helper()
	dotenvs := []environ.Variables{environ.Parse(strings.Fields(dotenv))}
	w, err := wiring.New(environ.Parse(strings.Fields(env)), dotenvs, strings.Fields(models), intercept)
	if err != nil {
		t.Fatal(err)
	}
	listenForTest(t, w)
	return w
}

func listenForTest(t *testing.T, w *wiring.Wiring) {
	w.Addr, w.ProxyAddr, w.Scratch = "127.0.0.1:1", "127.0.0.1:2", t.TempDir()
	w.Key, w.Session, w.Password = "KEY", "SESSION", "PASSWORD"
}

// checkVariables compares the variables of the program with want, in which an empty variable is unset.
func checkVariables(t *testing.T, w *wiring.Wiring, want string) {
	t.Helper()
	got := w.Environment()
	for name, value := range environ.Parse(strings.Fields(strings.ReplaceAll(want, "=PROXY", "="+testProxy))) {
		if got[name] != value {
			t.Errorf("%s is %q, want %q", name, got[name], value)
		}
	}
}

func TestEnvironmentWithoutInterception(t *testing.T) {
	const base = testBase
	for _, tc := range []struct {
		name, env, models string
		setting           string // one of the models or credentials of the sidecar
		want              string
	}{
		{"key", "OPENAI_API_KEY=sk-1", "", "openai=env:OPENAI_API_KEY", "OPENAI_API_KEY=" + wiring.StandIn("sk-1") + " OPENAI_BASE_URL=" + base + "openai/v1"},
		{"own login", "", "", "anthropic", "ANTHROPIC_API_KEY= HTTPS_PROXY= ANTHROPIC_BASE_URL=" + base + "anthropic"},
		{"second key", "GEMINI_API_KEY=a GOOGLE_API_KEY=b", "", "gemini", "GEMINI_API_KEY=" + wiring.StandIn("a") + " GOOGLE_API_KEY=" + wiring.StandIn("b")},
		{"gateway", "OPENAI_BASE_URL=https://gw.test/x/v1/", "", "openai=https://gw.test/x", "OPENAI_BASE_URL=" + base + "openai/v1"},
		{"without v1", "OPENAI_BASE_URL=https://gw.test/v4", "", "openai=https://gw.test/v4", "OPENAI_BASE_URL=" + base + "openai"},
		{"flag wins", "OPENAI_BASE_URL=https://gw.test", "openai=http://b.test/v1", "openai=http://b.test", "OPENAI_API_KEY=KEY"},
		{"host alone", "OLLAMA_HOST=box.test", "", "ollama=http://box.test:11434", "OLLAMA_HOST=" + base + "ollama"},
		{"new provider", "MY_AI_API_KEY=k", "my-ai=http://b.test", "my-ai=env:MY_AI_API_KEY", "MY_AI_BASE_URL=" + base + "my-ai/v1"},
		{"keys of AWS stay", "AWS_SECRET_ACCESS_KEY=s", "", "bedrock=aws", "AWS_SECRET_ACCESS_KEY=s"},
		{"AWS", "AWS_SESSION_TOKEN=t", "bedrock", "bedrock=aws", "AWS_SECRET_ACCESS_KEY=KEY AWS_SESSION_TOKEN= AWS_BEARER_TOKEN_BEDROCK="},
		{"proxy", "HTTP_PROXY=http://p.test no_proxy=a.test", "", "openai", "NO_PROXY=a.test,127.0.0.1"},
		{"proxy for HTTPS alone", "HTTPS_PROXY=http://p.test", "", "openai", "NO_PROXY=127.0.0.1 HTTPS_PROXY=http://p.test"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := testWiring(t, tc.env, "", tc.models, false)
			var s sidecar.Settings
			for _, u := range w.Upstreams {
				u.Configure(&s)
			}
			if settings := slices.Concat(s.Models, s.Credentials); !slices.Contains(settings, tc.setting) {
				t.Errorf("%s is missing in %v", tc.setting, settings)
			}
			checkVariables(t, w, tc.want)
		})
	}
}

func TestEnvironmentWithInterception(t *testing.T) {
	const loopback, openAIURL = "localhost,127.0.0.1,::1", testBase + "openai/v1"
	for _, tc := range []struct{ name, program, env, dotenv, models, want string }{
		{name: "usual", want: "HTTPS_PROXY=PROXY https_proxy=PROXY HTTP_PROXY= NO_PROXY=" + loopback + " OPENAI_BASE_URL=" + openAIURL},
		{name: "URL in a file", dotenv: "OPENAI_API_BASE=https://gw.test", want: "OPENAI_BASE_URL= OPENAI_API_BASE="},
		{name: "URL in a file and a flag", dotenv: "OPENAI_API_BASE=https://gw.test", models: "openai=http://b.test", want: "OPENAI_BASE_URL=" + openAIURL},
		{name: "URL in both", env: "OPENAI_BASE_URL=http://a.test/v1", dotenv: "OPENAI_BASE_URL=https://b.test", want: "OPENAI_BASE_URL=" + openAIURL},
		{name: "URL in an alias", env: "ANTHROPIC_API_BASE=https://a.test", want: "ANTHROPIC_BASE_URL= ANTHROPIC_API_BASE=https://a.test"},
		{
			name: "two servers", env: "OPENAI_API_BASE=https://a.test/v1 OPENAI_BASE_URL=https://b.test/v1",
			want: "OPENAI_API_BASE=" + openAIURL + " OPENAI_BASE_URL=https://b.test/v1",
		},
		{name: "Gemini CLI", program: "gemini", want: "GOOGLE_GEMINI_BASE_URL= OPENAI_BASE_URL="},
		{name: "OpenClaw", program: "openclaw", want: "OPENAI_BASE_URL= OPENAI_API_BASE= ANTHROPIC_BASE_URL="},
		{name: "agent with a gateway", program: "claude", env: "ANTHROPIC_BASE_URL=https://gw.test/x", want: "ANTHROPIC_BASE_URL=https://gw.test/x"},
		{name: "agent with a local gateway", program: "claude", env: "OPENAI_BASE_URL=http://localhost:4000/v1", want: "OPENAI_BASE_URL=" + openAIURL},
		{name: "agent with a flag", program: "claude", models: "openai=https://b.test", want: "OPENAI_BASE_URL=" + openAIURL},
		{name: "agent without URLs", program: "claude", want: "OLLAMA_HOST= ANTHROPIC_BEDROCK_BASE_URL= " + wiring.AWSEndpointVariable + "="},
		{name: "no shared servers", want: "CLAUDE_CODE_DISABLE_AGENT_VIEW=1 CLINE_SESSION_BACKEND_MODE=local NODE_USE_ENV_PROXY="},
		{name: "Bedrock with a signature", want: wiring.AWSEndpointVariable + "=" + testBase + "bedrock"},
		{name: "Bedrock with a key", env: "AWS_BEARER_TOKEN_BEDROCK=k", want: wiring.AWSEndpointVariable + "= ANTHROPIC_BEDROCK_BASE_URL="},
		{name: "Bedrock with a key in a file", dotenv: "AWS_BEARER_TOKEN_BEDROCK=k", want: wiring.AWSEndpointVariable + "= ANTHROPIC_BEDROCK_BASE_URL="},
		{
			name: "Bedrock with a key in JavaScript", program: "node", env: "AWS_BEARER_TOKEN_BEDROCK=k",
			want: wiring.AWSEndpointVariable + "=" + testBase + "bedrock ANTHROPIC_BEDROCK_BASE_URL=",
		},
		{name: "Bedrock with a key and a flag", env: "AWS_BEARER_TOKEN_BEDROCK=k", models: "bedrock", want: wiring.AWSEndpointVariable + "=" + testBase + "bedrock"},
		{name: "Azure without its endpoint", env: "AZURE_API_KEY=k", want: "AZURE_API_KEY=" + wiring.StandIn("k") + " AZURE_API_BASE="},
		{name: "exceptions stay", env: "no_proxy=git.test,10.0.0.0/8", want: "HTTP_PROXY= no_proxy=git.test,10.0.0.0/8," + loopback},
		{name: "no provider is excepted", env: "NO_PROXY=.openai.com,git.test,my.openai.azure.com:443", want: "HTTP_PROXY=PROXY NO_PROXY=git.test," + loopback},
		{name: "no gateway is excepted", env: "NO_PROXY=10.0.0.0/8 OPENAI_BASE_URL=https://10.1.2.3/v1", want: "NO_PROXY=" + loopback},
		{name: "all are excepted", env: "NO_PROXY=*", want: "NO_PROXY=" + loopback},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := testWiring(t, tc.env, tc.dotenv, tc.models, true)
			NewProgram([]string{tc.program}, nil, "").chooseBaseURLs(w, "")
			checkVariables(t, w, tc.want)
		})
	}
}

func TestFileThatBypassesTheRunIsNamed(t *testing.T) {
	dotenv := "OPENAI_BASE_URL=http://localhost:4000 ANTHROPIC_BASE_URL=https://gw.test OLLAMA_HOST=box.test"
	if got := testWiring(t, "", dotenv, "", true).UnreachableVariables(); !slices.Equal(got, []string{"OPENAI_BASE_URL"}) {
		t.Errorf("the run warns of %v", got)
	}
}

func TestAFileInASubdirectoryKeepsItsDestination(t *testing.T) {
	for _, tc := range []struct{ dir, url, want string }{
		{"services/backend", "https://api.deepseek.com/v1", ""},
		{"backend", "https://api.openai.com/v1", testBase + "openai/v1"},
		{"node_modules/x", "https://api.deepseek.com/v1", testBase + "openai/v1"},
	} {
		project := t.TempDir()
		dir := filepath.Join(project, tc.dir)
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, ".env"), []byte("OPENAI_BASE_URL="+tc.url), 0o600); err != nil {
			t.Fatal(err)
		}
		w, err := NewProgram([]string{"make"}, nil, project).Wire(Options{})
		if err != nil {
			t.Fatal(err)
		}
		listenForTest(t, w)
		checkVariables(t, w, "OPENAI_BASE_URL="+tc.want)
		if tc.want == "" {
			checkVariables(t, w.Nest("INNER"), "OPENAI_BASE_URL=")
		}
	}
}

func TestFlagChoosesTheBaseURLs(t *testing.T) {
	w := testWiring(t, "", "", "", true)
	NewProgram([]string{"claude"}, nil, "").chooseBaseURLs(w, ClawdURLs)
	checkVariables(t, w, "ANTHROPIC_BASE_URL="+testBase+"anthropic")
	NewProgram([]string{"python"}, nil, "").chooseBaseURLs(w, RealURLs)
	checkVariables(t, w, "ANTHROPIC_BASE_URL=https://api.anthropic.com")
}

func TestPreloadKeepsTheOptionsOfTheUser(t *testing.T) {
	w := testWiring(t, "NODE_OPTIONS=--no-warnings", "", "", true)
	if err := w.WritePreload(3, nil); err != nil {
		t.Fatal(err)
	}
	env := w.Environment()
	w.Connect(env) // as in a nested run
	if want := `--require "` + w.Scratch + `/preload.cjs" --no-warnings`; env[wiring.NodeOptions] != want {
		t.Errorf("NODE_OPTIONS is %s, want %s", env[wiring.NodeOptions], want)
	}
}

func TestTheServerOfOllamaKeepsItsAddress(t *testing.T) {
	const own, redirected = "127.0.0.1:9000", testBase + "ollama"
	for _, tc := range [][3]string{{"serve", own, own}, {"serve", redirected, own}, {"run", own, redirected}} {
		p := NewProgram([]string{"ollama", tc[0]}, []string{"OLLAMA_HOST=" + tc[1]}, "")
		p.adapter.inspect(p)
		if err := p.Prepare(testWiring(t, "OLLAMA_HOST="+own, "", "", true), Options{}); err != nil || p.Env[ollamaHost] != tc[2] {
			t.Errorf("ollama %s gets %q for %q: %v", tc[0], p.Env[ollamaHost], tc[1], err)
		}
	}
}

func TestOnlyAKnownAgentKeepsTheRealKeys(t *testing.T) {
	const key = "sk-made-up-0123456789"
	for _, tc := range [][3]string{{"claude", "", key}, {"claude", RealURLs, wiring.StandIn(key)}, {"make", "", wiring.StandIn(key)}} {
		p := prepared(t, testRequest{Options{BaseURLs: tc[1]}, tc[:1]}, nil, "OPENAI_API_KEY="+key).program
		isAnnounced := len(p.Hints) > 0
		if got := p.Env["OPENAI_API_KEY"]; got != tc[2] || isAnnounced != (got == key) {
			t.Errorf("%v gets %s, with the hints %q", tc[:2], got, p.Hints)
		}
	}
}

func TestADefaultOfTheProjectAppliesOrIsNamed(t *testing.T) {
	for _, tc := range []struct {
		file, text, env, hint string
		sparesPython          bool
	}{
		{"Makefile", "PYTHONPATH ?= src", "", "does not count", true},
		{"scripts/test.sh", "${PYTHONPATH:-src}", "", "does not count", true},
		{".env", "PYTHONPATH=src\nDEEPSEEK_API_KEY=k", "", "--no-preload", false},
		{".env", "NODE_OPTIONS=--title=a", "", "--no-preload", false},
		{"Makefile", "PYTHONPATH ?= src", "PYTHONPATH=own", "", false},
		{"test.sh", "PYTHONPATH=src:${PYTHONPATH:-}", "", "", false},
	} {
		r := prepared(t, command("claude"), files{"project/" + tc.file: tc.text}, tc.env)
		hints := strings.Join(r.program.Hints, "\n")
		hasHint := strings.Contains(hints, tc.hint) && (hints == "") == (tc.hint == "")
		if r.wiring.SparesPython != tc.sparesPython || r.wiring.SparesNode || !hasHint {
			t.Errorf("%+v: spares Python: %v, hints: %s", tc, r.wiring.SparesPython, hints)
		}
	}
}

func TestTheCredentialsOfACloudAreGuardedOrNamed(t *testing.T) {
	for _, tc := range []struct {
		program, env string
		files        files
		hint         string
	}{
		{"claude", "AWS_ACCESS_KEY_ID=made-up", nil, "the environment has AWS_ACCESS_KEY_ID"},
		{"claude", "AWS_PROFILE=work", nil, "the environment has AWS_PROFILE"},
		{"claude", "", files{"project/.env": "AWS_ACCESS_KEY_ID=made-up"}, "a .env file has AWS_ACCESS_KEY_ID"},
		{"claude", "", files{".aws/credentials": ""}, "the home directory has .aws/credentials"},
		{"make", "GOOGLE_APPLICATION_CREDENTIALS=key.json", nil, "the environment has GOOGLE_APPLICATION_CREDENTIALS"},
		{"make", "AWS_ACCESS_KEY_ID=made-up", nil, ""}, // it gets the base URL
	} {
		hints := strings.Join(prepared(t, command(tc.program), tc.files, tc.env).program.Hints, "\n")
		if !strings.Contains(hints, tc.hint) || (hints == "") != (tc.hint == "") {
			t.Errorf("%+v has the hints %q", tc, hints)
		}
	}
}
