//go:build unix

package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/catalog"
	"github.com/openclaw/clawd/internal/llm/providers"
)

const bedrockHost = "bedrock-runtime.eu-west-1.amazonaws.com"

// internet is one TLS server with the names of several hosts, behind the proxy of a company. Its model is that of runUser.
type internet struct {
	*runUser
	mu   sync.Mutex
	seen []string // host, path and Authorization of each request, and its body
	// plan has the further headers of each answer.
	plan http.Header
}

func newInternet(t *testing.T) *internet {
	n := &internet{runUser: newRunUser(t)}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)
	template := &x509.Certificate{
		DNSNames: []string{"api.openai.com", "api.anthropic.com", "api.deepseek.com", bedrockHost, "gateway.test", "git.test", "chatgpt.com"},
		NotAfter: time.Now().Add(time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(err)
	roots := filepath.Join(n.home, "company.pem")
	must(os.WriteFile(roots, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	server := httptest.NewUnstartedServer(http.HandlerFunc(n.serve))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
	server.StartTLS()
	t.Cleanup(server.Close)
	company := httptest.NewServer(companyProxy(server.Listener.Addr().String()))
	t.Cleanup(company.Close)
	n.env = slices.DeleteFunc(n.env, func(entry string) bool { return strings.HasPrefix(entry, "OPENAI_BASE_URL=") })
	n.env = append(n.env, "SSL_CERT_FILE="+roots, "HTTPS_PROXY=http://user:password@"+company.Listener.Addr().String())
	return n
}

// companyProxy connects its users to one address, whatever host they name.
func companyProxy(address string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Proxy-Authorization") != "Basic dXNlcjpwYXNzd29yZA==" {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		server, err := net.Dial("tcp", address)
		must(err)
		client, _, err := http.NewResponseController(w).Hijack()
		must(err)
		fmt.Fprint(client, "HTTP/1.1 200 OK\r\n\r\n")
		var upload sync.WaitGroup
		upload.Go(func() {
			defer server.Close()
			_, _ = io.Copy(server, client)
		})
		defer upload.Wait()
		defer client.Close()
		_, _ = io.Copy(client, server)
	}
}

func (n *internet) serve(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	if r.URL.Path == "/api/oauth/usage" && r.Header.Get("Authorization") == claudeLogin {
		fmt.Fprint(w, `{"five_hour":{"utilization":0,"resets_at":null}}`)
		return
	}
	if r.URL.RawQuery == "hang" {
		n.arrived <- struct{}{}
		<-r.Context().Done()
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.seen = append(n.seen, fmt.Sprintf("%s%s %s %s", r.Host, r.URL.Path, r.Header.Get("Authorization"), body))
	var request struct {
		Model     string
		MaxTokens int64 `json:"max_tokens"`
	}
	_ = json.Unmarshal(body, &request) // Other requests cost nothing.
	if r.Host == "chatgpt.com" {
		request.MaxTokens = 10_000
	}
	n.tokens.Add(request.MaxTokens)
	maps.Copy(w.Header(), n.plan)
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"model":%q,"choices":[],"usage":{"prompt_tokens":1,"completion_tokens":%d}}`, request.Model, request.MaxTokens)
}

// got checks the start of the last request that has arrived.
func (n *internet) got(want string) {
	n.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.seen) == 0 || !strings.HasPrefix(n.seen[len(n.seen)-1], want) {
		n.Errorf("the hosts got %.150q, want %q", n.seen, want)
	}
}

// transport returns a transport that uses the proxy and the roots of a run.
func (r *openRun) transport() *http.Transport {
	proxy, err := url.Parse(r.vars["HTTPS_PROXY"])
	must(err)
	bundle, err := os.ReadFile(r.vars["SSL_CERT_FILE"])
	must(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(bundle)
	return &http.Transport{Proxy: http.ProxyURL(proxy), TLSClientConfig: &tls.Config{RootCAs: roots}}
}

func postThrough(transport *http.Transport, url, authorization, body string) (*http.Response, error) {
	defer transport.CloseIdleConnections()
	request, err := http.NewRequest(http.MethodPost, url, strings.NewReader(body))
	must(err)
	request.Header = http.Header{"Authorization": {authorization}, "Content-Type": {"application/json"}}
	answer, err := transport.RoundTrip(request)
	if err == nil {
		defer answer.Body.Close()
		_, err = io.Copy(io.Discard, answer.Body)
	}
	return answer, err
}

// post sends a request as a program with a fixed address does, and checks the status.
func (r *openRun) post(url, authorization, body string, status int) *http.Response {
	r.Helper()
	answer, err := postThrough(r.transport(), url, authorization, body)
	if err != nil {
		r.Fatalf("%s: %v", url, err)
	}
	if answer.StatusCode != status {
		r.Errorf("%s: status %d, want %d", url, answer.StatusCode, status)
	}
	return answer
}

// dollarCall costs a dollar. It is longer than the buffers of a connection.
var dollarCall = `{"model":"m","max_tokens":10000,"messages":[{"role":"user","content":"` + strings.Repeat("Hi ", 30_000) + `"}]}`

func TestRunCapsCallsToFixedAddresses(t *testing.T) {
	n := newInternet(t)
	must(os.WriteFile(filepath.Join(n.home, ".env"), []byte("OPENAI_BASE_URL=https://gateway.test/llm/v1\n"), 0o600))
	r := n.start("--budget", "4/day")
	if url := r.vars["OPENAI_BASE_URL"]; url != "" {
		t.Errorf("the base URL %s takes precedence over the file", url)
	}
	standIn := "Bearer " + r.vars["OPENAI_API_KEY"]
	r.post("https://api.openai.com/v1/chat/completions", standIn, dollarCall, 200)
	n.got("api.openai.com/v1/chat/completions Bearer " + providerKey + " ")
	r.post("https://api.openai.com/v1/chat/completions", "Bearer sk-from-a-file", dollarCall, 200)
	n.got("api.openai.com/v1/chat/completions Bearer sk-from-a-file ")
	r.post("https://api.deepseek.com/chat/completions", standIn, dollarCall, 200)
	n.got("api.deepseek.com/chat/completions Bearer " + providerKey + " ")
	r.post("https://gateway.test/llm/v1/chat/completions", "Bearer of-the-gateway", dollarCall, 200)
	n.got("gateway.test/llm/v1/chat/completions Bearer of-the-gateway ")

	r.post("https://api.deepseek.com/chat/completions", standIn, dollarCall, 402)
	r.post("https://api.anthropic.com/api/event_logging/batch", "Bearer login", `{}`, 200)
	n.got("api.anthropic.com/api/event_logging/batch Bearer login ")
	n.billed(4, 4)
	n.contains(r.end(), "bot spent $4.00 of $4.00 today in 4 calls")
	if _, err := os.Stat(r.vars["SSL_CERT_FILE"]); err == nil {
		t.Error("the bundle outlasts its run")
	}
}

func TestRunKeepsTheCredentialOfTheProgramAtABaseURL(t *testing.T) {
	n := newInternet(t)
	r := n.start("--budget", "4/day")
	for sent, want := range map[string]string{"login": "login", r.vars["OPENAI_API_KEY"]: providerKey, r.vars["CLAWD_RUN_KEY"]: providerKey} {
		postAs(sent, r.vars["OPENAI_BASE_URL"]+"/chat/completions", dollarCall)
		n.got("api.openai.com/v1/chat/completions Bearer " + want + " ")
	}
	if next := n.start(); next.vars["OPENAI_API_KEY"] != r.vars["OPENAI_API_KEY"] {
		t.Error("the stand-in changes from run to run")
	}
}

func TestRunDoesNotTakeAProviderForAFreeServerOfItsName(t *testing.T) {
	n := newInternet(t)
	r := n.start("--budget", "1/day", "--model", "openai=http://127.0.0.1:1", "--free", "openai")
	r.post("https://api.openai.com/v1/chat/completions", "Bearer sk-own", dollarCall, 200)
	r.post("https://api.openai.com/v1/chat/completions", "Bearer sk-own", dollarCall, 402)
}

func TestRunKeepsTheRegionAndTheSignatureOfBedrock(t *testing.T) {
	n := newInternet(t)
	n.env = append(n.env, "AWS_ACCESS_KEY_ID=AKIAOFTHEUSER", "AWS_SECRET_ACCESS_KEY=made-up", "AWS_REGION=us-east-1", "AWS_EC2_METADATA_DISABLED=true")
	r := n.start("--budget", "1/day")
	const signature = "AWS4-HMAC-SHA256 Credential=AKIAOFTHEPROGRAM/20260101/eu-west-1/bedrock/aws4_request, Signature=1"
	converse := func(most int) string { return fmt.Sprintf(`{"messages":[],"inferenceConfig":{"maxTokens":%d}}`, most) }
	r.post("https://"+bedrockHost+"/model/m/converse", signature, converse(20_000), 402) // A lower maximum would break the signature.
	r.post("https://"+bedrockHost+"/model/m/converse", signature, converse(100), 200)
	n.got(bedrockHost + "/model/m/converse " + signature + " " + converse(100))

	if _, err := postThrough(&http.Transport{}, r.vars["AWS_ENDPOINT_URL_BEDROCK_RUNTIME"]+"/model/m/converse", signature, converse(100)); err != nil {
		t.Fatal(err)
	}
	n.got(bedrockHost + "/model/m/converse AWS4-HMAC-SHA256 Credential=AKIAOFTHEUSER/")
	n.contains(n.seen[len(n.seen)-1], "/eu-west-1/bedrock/")
}

func TestRunTunnelsOtherHostsUnread(t *testing.T) {
	n := newInternet(t)
	r := n.start("--budget", "1/day")
	answer := r.post("https://git.test/v1/chat/completions", "Bearer "+r.vars["OPENAI_API_KEY"], dollarCall, 200)
	if names := answer.TLS.PeerCertificates[0].DNSNames; !slices.Contains(names, "gateway.test") {
		t.Errorf("the program got a certificate for %v, want that of the server", names)
	}
	n.got("git.test/v1/chat/completions Bearer " + r.vars["OPENAI_API_KEY"])
	n.contains(r.end(), "no call reached clawd", "the program connected to git.test;", "the log of this run is "+n.home)
}

func TestRunProxyServesOnlyItsProgram(t *testing.T) {
	n := newInternet(t)
	r := n.start("--budget", "1/day")
	proxy, err := url.Parse(r.vars["HTTPS_PROXY"])
	must(err)
	for _, user := range []*url.Userinfo{url.User("clawd"), url.UserPassword("clawd", "a guess")} {
		stranger := r.transport()
		stranger.Proxy = http.ProxyURL(&url.URL{Scheme: "http", Host: proxy.Host, User: user})
		for _, host := range []string{"api.openai.com", "git.test"} {
			if _, err := postThrough(stranger, "https://"+host+"/v1/chat/completions", "Bearer sk-own", dollarCall); err == nil {
				t.Errorf("%v reaches %s", user, host)
			}
		}
	}
	n.billed(0, 0)
}

func TestRunExplainsFailures(t *testing.T) {
	n := newInternet(t)
	r := n.start("--budget", "1/day")
	distrusting := r.transport()
	distrusting.TLSClientConfig.RootCAs = x509.NewCertPool()
	if _, err := postThrough(distrusting, "https://api.openai.com/v1/chat/completions", "Bearer sk-own", dollarCall); err == nil {
		t.Error("a client without roots accepts the certificate")
	}
	r.post("https://api.x.ai/v1/chat/completions", "Bearer sk-own", dollarCall, 502) // The server has no certificate for this host.
	closing := r.end()
	n.contains(closing, "a client of api.openai.com", "$CLAWD_RUN_CA_FILE", "x509: certificate is valid for")
	_, path, _ := strings.Cut(closing, "the log of this run is ")
	log, err := os.ReadFile(strings.TrimSpace(path))
	must(err)
	n.contains(string(log), "x509")
	if strings.Contains(string(log), "sk-own") || strings.Contains(string(log), r.vars["CLAWD_RUN_KEY"]) {
		t.Errorf("the log has a key:\n%s", log)
	}
}

func TestRunWithoutInterception(t *testing.T) {
	n := newInternet(t)
	r := n.start("--budget", "1/day", "--no-intercept")
	if !strings.Contains(r.vars["HTTPS_PROXY"], "user:password") || r.vars["NODE_EXTRA_CA_CERTS"] != "" {
		t.Errorf("the program has the proxy %s and the roots %s", r.vars["HTTPS_PROXY"], r.vars["NODE_EXTRA_CA_CERTS"])
	}
	r.expect(200, 402)
}

func TestRunAssumesThePriceOfANewModel(t *testing.T) {
	n := newInternet(t)
	const url = "https://api.anthropic.com/v1/chat/completions"
	const newModel = `{"model":"claude-opus-99","max_tokens":1000,"messages":[{"role":"user","content":"Hi"}]}`
	for _, budget := range []string{"5/run", "5/day"} {
		assuming, exact := n.start("--budget", budget), n.start("--budget", budget, "--exact")
		exact.post(url, "Bearer sk-own", newModel, 402)
		exact.post(url, "Bearer sk-own", dollarCall, 200)
		assuming.post(url, "Bearer sk-own", newModel, 200)
		n.contains(assuming.end(), "of this run is estimated, because claude-opus-99 has no price yet and was billed like ", "clawd price update")
		closing := exact.end()
		n.contains(closing, "claude-opus-99 has no price, and --exact")
		if strings.Contains(closing, "estimated") {
			t.Errorf("an exact run prints %s", closing)
		}
	}
}

func TestRunTellsItsOwnBudgetFromThatOfTheAgent(t *testing.T) {
	u := newRunUser(t)
	small := u.start("--budget", "1/run", "--budget", "2/day")
	small.expect(200, 402)
	u.contains(small.end(), "denied: the budget of this run is $1.00: ")
	large := u.start("--budget", "9/run")
	large.expect(200, 402)
	u.contains(large.end(), "denied: bot has used up its budget")
}

func TestEveryPricedProviderIsCapped(t *testing.T) {
	n := newInternet(t)
	models := map[*providers.Provider]string{}
	for listing := range catalog.Included.All() {
		name, model, _ := strings.Cut(listing.Name, "/")
		p := providers.Named(name)
		if p == nil || p.PriceName() != name {
			t.Fatalf("%s has prices: add it to internal/llm/providers/table.go", name)
		}
		if listing.Prices[len(listing.Prices)-1].InputPerMillion > 0 {
			models[p] = model
		}
	}
	for p := range models {
		for _, name := range p.Keys {
			n.env = append(n.env, name+"="+providerKey)
		}
	}
	r := n.start("--budget", "0/day")
	n.lacks(fmt.Sprint(r.vars), providerKey)
	for p, model := range models {
		address := strings.Replace(p.URL, "{region}", "us-east-1", 1)
		if address == "" {
			address = "https://" + strings.ReplaceAll(p.Hosts[0], "*", "acme")
		}
		r.post(address+"/v1/chat/completions", "Bearer sk-own", strings.Replace(dollarCall, `"m"`, strconv.Quote(model), 1), 402)
	}
}
