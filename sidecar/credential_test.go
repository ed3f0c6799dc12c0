package sidecar_test

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	signer "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/sidecar"
)

var callerKey = sidecar.NewCallerKey()

// send makes a request with no other credentials than fields, and expects a status. It returns what the provider got.
func (w *world) send(status int, method, path, body string, fields ...string) string {
	w.t.Helper()
	w.last.Store(nil)
	r := w.request(method, path, "a", body, fields...)
	if r.Header.Get("Authorization") == "Bearer provider-key" {
		r.Header.Del("Authorization")
	}
	resp, err := w.http.Do(r)
	w.check(err)
	defer resp.Body.Close()
	if text := must(io.ReadAll(resp.Body)); resp.StatusCode != status {
		w.t.Errorf("%s %s %q: got %d %s, want %d", method, path, fields, resp.StatusCode, text, status)
	}
	if last := w.last.Load(); last != nil {
		return fmt.Sprint(last.URL, " ", last.Header)
	}
	return ""
}

func lending(_ *world, s *sidecar.Settings) {
	s.CredentialValues, s.CallerKey = map[string]string{"openai": "sk-lent"}, callerKey
}

func TestACredentialIsLentOnlyWithAKeyAndForKnownRoutes(t *testing.T) {
	inBoth(t, setup{settings: lending}, func(t *testing.T, w *world) {
		const post, get, gemini = http.MethodPost, http.MethodGet, "/openai/v1beta/models/m:generateContent"
		bearer := []string{"Authorization", "Bearer " + callerKey}
		for _, c := range []struct {
			method, path string
			fields       []string
			want         string // "" = refused
		}{
			{post, completions, bearer, "Authorization:[Bearer sk-lent]"},
			{post, completions, []string{"X-Clawd-Key", callerKey, "Api-Key", "placeholder"}, "Api-Key:[sk-lent]"},
			{post, "/key/" + callerKey + "/openai/v1/messages", nil, "X-Api-Key:[sk-lent]"},
			{post, gemini + "?key=" + callerKey + "&alt=sse", nil, "X-Goog-Api-Key:[sk-lent]"},
			{get, "/openai/v1/models", bearer, "Authorization:[Bearer sk-lent]"},
			{post, completions, nil, ""},
			{get, "/openai/v1/models", nil, ""},
			{post, completions, []string{"Authorization", "Bearer " + sidecar.NewCallerKey()}, ""},
			{post, completions, []string{"Authorization", "Bearer sk-own"}, "Authorization:[Bearer sk-own]"},
			{post, "/openai/v1/organization/admin_api_keys", bearer, ""},
			{get, "/openai/v1/organization/admin_api_keys", bearer, ""},
			{post, "/openai/v1/new", bearer, ""},
			{post, "/openai/v1/new", []string{"Authorization", "Bearer " + callerKey + ":sk-own"}, "Authorization:[Bearer sk-own]"},
			{get, "/openai/v1/models", append([]string{"X-HTTP-Method-Override", post}, bearer...), ""},
		} {
			status := map[bool]int{true: http.StatusOK, false: http.StatusForbidden}[c.want != ""]
			got := w.send(status, c.method, c.path, map[string]string{post: chat}[c.method], c.fields...)
			leaks := strings.Contains(got, "ock_") || strings.Count(got, "sk-") > 1
			if (got == "") != (c.want == "") || !strings.Contains(got, c.want) || leaks {
				t.Errorf("%s %s %q: the provider got %s", c.method, c.path, c.fields, got)
			}
		}
	})
}

func TestAKeyOfTheNodeBorrowsTheCurrentContentOfAFile(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "key")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("sk-first\n")
	w := newWorld(t, setup{inNode: true, keys: true, settings: func(_ *world, s *sidecar.Settings) {
		s.Credentials = []string{"openai=file:" + file}
	}})
	key := w.tenantKey("consumer", client.Quota{}).Key
	gets := func(want string) bool {
		return strings.Contains(w.send(http.StatusOK, http.MethodGet, "/openai/v1/models", "", "X-Clawd-Key", key), want)
	}
	if !gets("[Bearer sk-first]") {
		t.Error("the provider did not get the key")
	}
	write("sk-second")
	if !eventually(func() bool { return gets("[Bearer sk-second]") }) {
		t.Error("the provider does not get the new key")
	}
}

func TestCallsOfBedrockAreSigned(t *testing.T) {
	keys := aws.Credentials{AccessKeyID: "AKIDOFTHETEST", SecretAccessKey: "secret", SessionToken: "session"}
	none := filepath.Join(t.TempDir(), "none")
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": keys.AccessKeyID, "AWS_SECRET_ACCESS_KEY": keys.SecretAccessKey, "AWS_SESSION_TOKEN": keys.SessionToken,
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": none, "AWS_SHARED_CREDENTIALS_FILE": none, "AWS_PROFILE": "",
	} {
		t.Setenv(name, value)
	}
	w := newWorld(t, setup{inNode: true, settings: func(_ *world, s *sidecar.Settings) {
		s.Credentials, s.CallerKey = []string{"openai=aws:eu-west-1"}, callerKey
	}})
	w.answerWith(func(out http.ResponseWriter, r *http.Request) { // signs what has arrived, as AWS does
		got, sum := r.Header.Get("Authorization"), sha256.Sum256(must(io.ReadAll(r.Body)))
		again := must(http.NewRequest(r.Method, "http://"+r.Host+r.RequestURI, nil))
		again.Header, again.ContentLength = r.Header.Clone(), r.ContentLength
		// The transport adds these, and AWS verifies only the headers that the signature names.
		again.Header.Del("Accept-Encoding")
		again.Header.Del("Connection")
		at := must(time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date")))
		err := signer.NewSigner().SignHTTP(r.Context(), keys, again, hex.EncodeToString(sum[:]), "bedrock", "eu-west-1", at)
		if err != nil || got != again.Header.Get("Authorization") {
			http.Error(out, got, http.StatusForbidden)
		}
		_, _ = io.WriteString(out, `{"usage":{"inputTokens":100,"outputTokens":20}}`)
	})
	signed := "AWS4-HMAC-SHA256 Credential=" + callerKey + "/20260101/us-east-1/bedrock/aws4_request, Signature=0"
	large := `{"messages":[{"content":[{"image":{"source":{"bytes":"` + strings.Repeat("A", 100_000) + `"}}}]}]}`
	for path, body := range map[string]string{"converse": `{"messages":[]}`, "converse-stream": large, "count-tokens": `{"input":{}}`} {
		w.send(http.StatusOK, http.MethodPost, "/openai/model/arn%3Aaws%3Aprofile%2Fm-v1%3A0/"+path, body,
			"Authorization", signed, "X-Amz-Date", "20260101T000000Z")
	}
	w.charged("a", 2*used)
}

func TestKeysOfClawdReachNoUpstream(t *testing.T) {
	t.Parallel()
	w, key := newWorld(t, setup{}), sidecar.NewCallerKey()
	secret := key[len(key)-43:]
	for _, c := range []struct{ name, value, query, kept string }{
		{"Authorization", "Bearer sk-1:" + key, "", "[Bearer sk-1]"},
		{"Authorization", `Bearer "` + key + `"`, "", ""},
		{"Authorization", "Bearer\t" + key + ":sk-1", "", "sk-1]"},
		{"Authorization", "Basic " + base64.StdEncoding.EncodeToString([]byte("user:"+key)), "", ""},
		{"X-Goog-Api-Key", key + ":sk-1", "", "[sk-1]"},
		{"X-Api-Key", "OCK" + key[3:], "", ""},
		{"Cookie", "a=b; key=" + key, "", ""},
		{"X-Other", strings.ReplaceAll(key, "_", "%5F"), "", ""},
		{"X-Other", "mock_value", "?key=" + key + "%3Ask-1&token=" + key + "&a=b", "?key=sk-1&a=b"},
	} {
		for _, path := range []string{completions, "/search/q"} {
			got := w.send(http.StatusOK, http.MethodPost, path+c.query, chat, c.name, c.value)
			if strings.Contains(got, secret) || strings.Contains(got, "Basic") || !strings.Contains(got, c.kept) {
				t.Errorf("%s: %s: the upstream got %s", c.name, c.value, got)
			}
		}
	}
	w.send(http.StatusBadRequest, http.MethodGet, "/search/"+key, "")
}

func TestAPageCannotCallTheSidecarByGET(t *testing.T) {
	inBoth(t, setup{}, func(_ *testing.T, w *world) {
		w.send(http.StatusForbidden, http.MethodGet, "/search/q", "", "Sec-Fetch-Site", "cross-site")
		w.send(http.StatusForbidden, http.MethodGet, "/openai/v1/models", "", "Sec-Fetch-Site", "same-site")
		w.send(http.StatusForbidden, http.MethodGet, "/search/q", "", "User-Agent", "Mozilla/5.0", "Referer", "http://page.example/")
		w.send(http.StatusOK, http.MethodGet, "/search/q", "", "Sec-Fetch-Site", "none")
		w.charged("a", 1)
	})
}

func TestInvalidSettingsNameTheirRemedyAndNoSecret(t *testing.T) {
	for want, s := range map[string]sidecar.Settings{
		"use env:VARIABLE":          {Credentials: []string{"openai=sk-secret"}},
		"names no configured":       {Credentials: []string{"sk-secret"}},
		"has two credentials":       {Credentials: []string{"openai=aws"}, CredentialValues: map[string]string{"openai": "sk-secret"}},
		"caller key is invalid":     {CallerKey: "sk-secret"},
		"not a configured provider": {Free: []string{"ollama"}},
		"UPSTREAM/ALIAS=MODEL":      {ModelMap: []string{"prod=gpt-4o"}},
		"mapped twice":              {ModelMap: []string{"openai/a=b", "openai/a=c"}},
		"use 402 or 429":            {BudgetStatus: http.StatusForbidden},
	} {
		s.Models = []string{"openai", "bedrock"}
		if err := s.Validate(); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "sk-secret") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
