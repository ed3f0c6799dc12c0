package adapter

import (
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
	"github.com/openclaw/clawd/sidecar"
	"github.com/openclaw/clawd/test/filetree"
)

type files map[string]string

// testRequest is a command line with the choices of its user.
type testRequest struct {
	Options
	Args []string
}

// started is a program with its wiring.
type started struct {
	program *Program
	wiring  *wiring.Wiring
}

// prepared returns a program in the directory project of a home with files, as it is at its start.
func prepared(t *testing.T, request testRequest, home files, env ...string) *started {
	t.Helper()
	dir := t.TempDir()
	filetree.Write(t, dir, home)
	p := NewProgram(request.Args, append(env, "HOME="+dir), filepath.Join(dir, "project"))
	w, err := p.Wire(request.Options)
	if err == nil {
		listenForTest(t, w)
		err = p.Prepare(w, request.Options)
	}
	if err != nil {
		t.Fatal(err)
	}
	return &started{p, w}
}

func command(line string) testRequest { return testRequest{Args: strings.Fields(line)} }

func TestGatewaysInSettingsAreMetered(t *testing.T) {
	const url = "https://gw.test/v1"
	for line, home := range map[string]files{
		"claude":           {".claude/settings.json": `{"env":{"ANTHROPIC_BASE_URL":"https://gw.test"}}`},
		"claude-agent-acp": {".claude/settings.json": `{"env":{"ANTHROPIC_BASE_URL":"https://gw.test"}}`},
		"claude -c":        {"project/.claude/settings.local.json": `{"env":{"ANTHROPIC_BASE_URL":"https://gw.test"}}`},
		`claude --settings {"env":{"ANTHROPIC_VERTEX_BASE_URL":"https://gw.test/v1"}}`: nil,
		"codex":                           {".codex/config.toml": "model_provider = 'own'\n[model_providers.own]\nbase_url = '" + url + "'"},
		"codex -p work":                   {".codex/work.config.toml": "openai_base_url = '" + url + "'"},
		"codex -c openai_base_url=" + url: nil,
		"gemini":                          {".gemini/.env": "GOOGLE_GEMINI_BASE_URL=https://gw.test"},
		"opencode":                        {"project/opencode.jsonc": `{/* ours */ "provider":{"own":{"options":{"baseURL":"https://{env:GW}/v1",}}}}`},
		"cline":                           {".cline/data/settings/providers.json": `{"providers":{"own":{"settings":{"baseUrl":"` + url + `"}}}}`},
		"openclaw gateway run":            {".openclaw/openclaw.json": "{\n\tmodels:{providers:{own:{baseUrl:'https://${GW}/v1'}}}, // ours\n}"},
		"aider":                           {".aider.conf.yml": "openai-api-base: " + url},
		"aider --set-env ANTHROPIC_API_BASE=https://gw.test": nil,
	} {
		r := prepared(t, command(line), home, "GW=gw.test")
		at := r.wiring.Sites.At("gw.test", wiring.HTTPSPort)
		if len(at) == 0 || len(r.program.Notices) > 0 {
			t.Errorf("%s: the sites are %v, and the notices %q", line, at, r.program.Notices)
			continue
		}
		settings := sidecar.Settings{Agent: "bot"}
		for _, u := range r.wiring.Upstreams {
			u.Configure(&settings)
		}
		upstream, isAPI := at.Route("/v1/messages")
		if err := settings.Validate(); err != nil || !isAPI || wiring.FindUpstream(r.wiring.Upstreams, upstream) == nil {
			t.Errorf("%s: calls go to the upstream %s (API: %v): %v", line, upstream, isAPI, err)
		}
	}
}

func TestWaysAroundTheCapAreNamed(t *testing.T) {
	for _, tc := range []struct {
		line string
		home files
		want string
	}{
		{"claude remote-control", files{".claude/settings.json": `{"env":{"https_proxy":"http://p.test"}}`}, "Remote Control"},
		{"claude", files{"project/.claude/settings.json": `{"env":{"ANTHROPIC_BASE_URL":"http://user:secret@gw.test"}}`}, " to http://gw.test, "},
		{"codex --remote ws://a.test", nil, "a server outside of this run"},
		{"codex queue", nil, "a server outside of this run"},
		{"codex", files{".codex/auth.json": `{"tokens":{"account_id":"a"}}`}, "pass --plan"},
		{"codex", files{".codex/config.toml": "openai_base_url = 'http://localhost:4000'"}, "http://localhost:4000"},
		{"codex", files{".codex/config.toml": "[mcp_servers.s]\ncommand = 'x'\nenv = {HTTPS_PROXY = 'http://p.test'}"}, "tool server s,"},
		{"codex", files{"project/.codex/config.toml": "[mcp_servers.s]\ncommand = 'x'"}, "if you trust this project"},
		{"codex", files{".codex/config.toml": "[shell_environment_policy]\ninherit = 'core'"}, "shell_environment_policy"},
		{"codex", files{".codex/config.toml": "[broken"}, "cannot parse"},
		{"gemini", files{".gemini/settings.json": `{"security":{"auth":{"selectedType":"oauth-personal"}}}`}, "Google login"},
		{"gemini --sandbox", nil, "container"},
		{"opencode attach http://a.test", nil, "a server outside of this run"},
		{"opencode -m opencode/big", nil, "models of opencode"},
		{"cline -P cline", nil, "own account"},
		{"openclaw agent --message Hi", nil, "openclaw gateway run"},
		{"openclaw gateway run", files{".openclaw/openclaw.json": `{proxy: {proxyUrl: "http://p.test"}}`}, "proxy of its own"},
		{"aider", files{"project/.env": "HTTPS_PROXY=http://p.test"}, "sets HTTPS_PROXY"},
	} {
		if notices := prepared(t, command(tc.line), tc.home).program.Notices; len(notices) != 1 || !strings.Contains(notices[0], tc.want) {
			t.Errorf("%s with %v: the notices are %q, want one with %q", tc.line, tc.home, notices, tc.want)
		}
	}
}

func TestToolServersOfPluginsAreNamed(t *testing.T) {
	const dir, config = ".codex/plugins/cache/shop/p/1.0/", ".codex/config.toml"
	const servers = `{"s":{"command":"x"},"remote":{"url":"https://a.test"}}`
	for _, tc := range []struct {
		home     files
		warnings int
	}{
		{files{dir + ".mcp.json": `{"mcpServers":` + servers + `}`}, 1},
		{files{dir + ".claude-plugin/plugin.json": `{"mcpServers":` + servers + `}`}, 1},
		{files{dir + ".codex-plugin/plugin.json": `{"mcpServers":"./own.json"}`, dir + "own.json": servers}, 1},
		{files{dir + ".mcp.json": servers, config: "plugins.'p@shop'.enabled = false"}, 0},
		{files{dir + ".mcp.json": servers, config: "plugins.'p@shop'.mcp_servers.s.enabled = false"}, 0},
		{files{dir + ".mcp.json": servers, config: "mcp_servers.s.command = 'x'"}, 0},
	} {
		notices := prepared(t, command("codex"), tc.home).program.Notices
		if strings.Count(strings.Join(notices, "\n"), "of the plugin p@shop") != tc.warnings {
			t.Errorf("with %v, the notices are %q, want %d", tc.home, notices, tc.warnings)
		}
	}
}

// claudeSettings returns the settings that Claude Code gets from the run.
func claudeSettings(t *testing.T, r *started) environ.Tree {
	t.Helper()
	paths := r.program.values("--settings")
	if len(paths) != 1 {
		t.Fatalf("Claude Code gets %q", r.program.Args)
	}
	return r.program.readSettings(paths[0])
}

func TestClaudeCodeGetsOneMergedFlag(t *testing.T) {
	request := command("claude --settings=ignored.json -p --settings ../own/settings.json -- --settings")
	request.WrapUp = true
	r := prepared(t, request, files{
		".claude/settings.json": `{"env":{"HTTPS_PROXY":"http://company.test","EDITOR":"vi"},"statusLine":{"command":"echo 'mine'","padding":2}}`,
		"own/settings.json":     `{"model":"opus","permissions":{"deny":["Read(/secrets/**)","Read(//etc)"]},"hooks":{"PostToolUse":[{"matcher":"Edit"}]}}`,
	}, "https_proxy=http://other.test")
	settings := claudeSettings(t, r)
	if got := strings.Join(r.program.Args[3:], " "); got != "-p -- --settings" || settings.Text("model") != "opus" {
		t.Errorf("Claude Code gets %s and %v", got, settings)
	}
	if env := settings.At("env"); env.Text("HTTPS_PROXY") != testProxy || env.Text("https_proxy") != testProxy || env["EDITOR"] != nil {
		t.Errorf("the settings have the variables %v", env)
	}
	if got := r.wiring.Own.EitherCase("HTTPS_PROXY"); got != "http://company.test" {
		t.Errorf("the run calls through %s", got)
	}
	denied := []string{"Read(/" + r.program.home() + "/own/secrets/**)", "Read(//etc)"}
	if got := settings.At("permissions").Texts("deny"); !reflect.DeepEqual(got, denied) {
		t.Errorf("the rules are %q, want %q", got, denied)
	}
	line := settings.At("statusLine")
	if text := line.Text("command"); !strings.Contains(text, "mine") || !strings.HasSuffix(text, " statusline") || line["padding"] != 2.0 || line["refreshInterval"] != nil {
		t.Errorf("the status line is %v", line)
	}
	if hooks, _ := settings.At("hooks")["PostToolUse"].([]any); len(hooks) != 2 {
		t.Errorf("the hooks are %v, want the user's and the run's", hooks)
	}

	request = command("claude")
	request.NoDisplay = true
	if settings := claudeSettings(t, prepared(t, request, nil)); settings["statusLine"] != nil || settings["hooks"] != nil {
		t.Errorf("without the display, the settings are %v", settings)
	}
}

func TestOnlyATrustedProjectChoosesTheServerOfClaudeCode(t *testing.T) {
	home := files{"project/.claude/settings.json": `{"env":{"ANTHROPIC_BASE_URL":"http://localhost:4000"}}`}
	if url := wiring.FindUpstream(prepared(t, command("claude"), home).wiring.Upstreams, "anthropic").Target; url != "" {
		t.Errorf("an unknown project gets the key at %s", url)
	}
	home[".claude.json"] = `{"projects":{"HOME/project":{"hasTrustDialogAccepted":true}}}`
	r := prepared(t, command("claude"), home)
	if got := claudeSettings(t, r).At("env").Text("ANTHROPIC_BASE_URL"); got != testBase+"anthropic" {
		t.Errorf("Claude Code calls %s", got)
	}
	if url := wiring.FindUpstream(r.wiring.Upstreams, "anthropic").Target; url != "http://localhost:4000" {
		t.Errorf("the run calls %q", url)
	}
}

func TestArgumentsOfAgents(t *testing.T) {
	const passed = `mcp_servers.s.env_vars=["AIOHTTP_TRUST_ENV","CLAWD_RUN_SESSION","HTTPS_PROXY","MINE","NO_PROXY","https_proxy","no_proxy"]`
	hook := regexp.MustCompile(`-c hooks.Stop=.* statusline --hook.* -c hooks.state=\S+`)
	server := files{".codex/config.toml": "[mcp_servers.s]\ncommand = 'x'\nenv_vars = ['MINE']\n[mcp_servers.remote]\nurl = 'https://a.test'"}
	for _, tc := range []struct {
		line string
		home files
		want string
	}{
		{"claude daemon status", nil, "claude daemon status"},
		{"codex", nil, "codex --no-daemon ROUTE HOOK"},
		{"codex -c hooks.Stop=[]", nil, "codex --no-daemon -c hooks.Stop=[] ROUTE"},
		{"codex resume --no-daemon", nil, "codex ROUTE HOOK resume --no-daemon"},
		{"npx -y @openai/codex@latest -m exec resume", nil, "npx -y @openai/codex@latest --no-daemon ROUTE HOOK -m exec resume"},
		{"codex mcp list", server, "codex mcp list"},
		{"codex exec Hi", server, "codex -c " + passed + " ROUTE exec Hi"},
		{"codex exec -c a=1 Hi", server, "codex exec -c a=1 -c " + passed + " ROUTE Hi"},
		{"codex exec --ignore-user-config", server, "codex ROUTE exec --ignore-user-config"},
	} {
		line := strings.Join(prepared(t, command(tc.line), tc.home).program.Args, " ")
		line = strings.Replace(line, "-c features.respect_system_proxy=false", "ROUTE", 1)
		if got := hook.ReplaceAllString(line, "HOOK"); got != tc.want {
			t.Errorf("%s becomes\n%s, want\n%s", tc.line, got, tc.want)
		}
	}
}

func TestSettingsOfProgramsWithoutInterception(t *testing.T) {
	request := command("npx -y @openai/codex@latest exec -- --prompt")
	request.NoIntercept = true
	line := strings.Join(prepared(t, request, nil, "OPENAI_API_KEY=sk").program.Args, " ")
	if !strings.Contains(line, `"http://127.0.0.1:1/openai/v1"`) || !strings.HasSuffix(line, `model_provider="clawd" exec -- --prompt`) {
		t.Errorf("Codex gets %s", line)
	}
	if strings.Contains(line, "/key/") {
		t.Errorf("other users can read the key in %s", line)
	}
	request.Args = []string{"opencode"}
	p := prepared(t, request, nil, opencodeVariable+`={"provider":{"google":{"options":{"baseURL":"http://direct.test","timeout":5}}}}`).program
	want := `"google":{"options":{"baseURL":"` + testBase + `gemini/v1beta","timeout":5}}`
	if !strings.Contains(p.Env[opencodeVariable], want) || p.Notices != nil {
		t.Errorf("opencode gets %s, %q", p.Env[opencodeVariable], p.Notices)
	}
}

func TestInterceptedProgramsKeepTheirProviders(t *testing.T) {
	if env := prepared(t, command("codex"), nil, "OPENAI_API_KEY=sk").program.Env; env["CODEX_API_KEY"] != "sk" {
		t.Errorf("Codex without a login gets the key %q", env["CODEX_API_KEY"])
	}
	if env := prepared(t, command("opencode"), nil, "OPENAI_API_KEY=sk").program.Env; env[opencodeVariable] != "" {
		t.Errorf("opencode gets %s", env[opencodeVariable])
	}
}

func TestLoginOfCodexIsNotReplacedByAKey(t *testing.T) {
	for _, home := range []files{
		{".codex/config.toml": "cli_auth_credentials_store = 'keyring'"},
		{".codex/auth.json": `{"tokens":{"account_id":"a"}}`},
	} {
		p := prepared(t, command("codex exec"), home, "OPENAI_API_KEY=sk", "OPENAI_BASE_URL=https://gw.test/v1").program
		if p.Env["CODEX_API_KEY"] != "" || strings.Contains(strings.Join(p.Args, " "), "model_provider") {
			t.Errorf("with %v, Codex gets %q and the key %q", home, p.Args, p.Env["CODEX_API_KEY"])
		}
	}
}
