package launch

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/proxy"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
	"github.com/openclaw/clawd/sidecar"
)

// front passes the requests of the program to the sidecar, both those for base URLs and the intercepted ones.
type front struct {
	keeper  *keeper
	wiring  *wiring.Wiring
	keys    wiring.Keyring
	log     *slog.Logger
	sidecar http.Handler
}

// before implements sidecar.Options.Front.
func (f *front) before(next http.Handler) http.Handler {
	f.sidecar = next
	return http.HandlerFunc(f.serveBaseURL)
}

// serveBaseURL serves a request that has the key of the run in its path or, as from Codex, in a header. Every user of the machine can
// reach the port, and could otherwise use up the budget.
func (f *front) serveBaseURL(w http.ResponseWriter, r *http.Request) {
	if isControlPath(r.URL.Path) && f.wiring.IsKey(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")) {
		f.keeper.serveControl(w, r)
		return
	}
	keyInPath, rest := cutSegment(r.URL.Path, "key")
	session, rest := cutSegment(rest, "session")
	if !f.wiring.IsKey(keyInPath) && !f.wiring.IsKey(r.Header.Get("X-Clawd-Key")) {
		http.Error(w, "clawd: this port serves only the program of clawd run: use the whole base URL that the run has set", http.StatusUnauthorized)
		return
	}
	hadStandIn := f.keys.Restore(r)
	direction := sidecar.Direction{OwnCredential: hadStandIn || f.wiring.Intercepts() && f.hasOwnKey(r)}
	if strings.HasPrefix(rest, "/"+wiring.Bedrock+"/") && wiring.FindUpstream(f.wiring.Upstreams, wiring.Bedrock).Target == "" {
		direction.Origin = bedrockOrigin(r)
	}
	var origin string
	name, _, _ := strings.Cut(strings.TrimPrefix(rest, "/"), "/")
	if u := wiring.FindUpstream(f.wiring.Upstreams, name); u != nil {
		origin = cmp.Or(u.Target, u.URL)
	}
	f.pass(w, r, direction, session, origin)
}

// cutSegment returns the value in a path that starts with /NAME/VALUE, and the rest of the path.
func cutSegment(path, name string) (value, rest string) {
	after, found := strings.CutPrefix(path, "/"+name+"/")
	if !found {
		return "", path
	}
	value, rest, _ = strings.Cut(after, "/")
	return value, "/" + rest
}

// hasOwnKey reports whether a request for a base URL has a credential that the provider can accept. A signature of AWS is none,
// because it covers the address of the sidecar.
func (f *front) hasOwnKey(r *http.Request) bool {
	values := []string{r.URL.Query().Get("key")}
	for _, name := range []string{"Authorization", "X-Api-Key", "Api-Key", "X-Goog-Api-Key"} {
		values = append(values, r.Header.Get(name))
	}
	return slices.ContainsFunc(values, func(value string) bool {
		return value != "" && !strings.Contains(value, f.wiring.Key) && !signedRegion.MatchString(value)
	})
}

// signedRegion matches a signature of AWS, and captures its region.
var signedRegion = regexp.MustCompile(`^AWS4-\S+ Credential=[^/]*/\d+/([a-z0-9-]+)/`)

// bedrockOrigin returns the host of the region for which the program has signed a request, or nil. A program may choose another
// region than that of the environment.
func bedrockOrigin(r *http.Request) *url.URL {
	match := signedRegion.FindStringSubmatch(r.Header.Get("Authorization"))
	if match == nil {
		return nil
	}
	return &url.URL{Scheme: "https", Host: "bedrock-runtime." + match[1] + ".amazonaws.com"}
}

// serveIntercepted serves a request that the program has addressed to a provider. The request keeps its destination and its
// credential.
func (f *front) serveIntercepted(w http.ResponseWriter, r *http.Request, to proxy.Destination) {
	upstream, isAPI := to.Sites.Route(r.URL.Path)
	f.keys.Restore(r)
	// With --model bedrock, the program signs with the key of the run, and the sidecar has to sign again.
	needsSignature := upstream == wiring.Bedrock && strings.Contains(r.Header.Get("Authorization"), f.wiring.Key)
	direction := sidecar.Direction{Origin: to.Origin, OwnCredential: !needsSignature, OutsideAPI: !isAPI}
	direction.Unchanged = strings.HasSuffix("."+to.Origin.Hostname(), "."+wiring.ChatGPTHost) // It rejects a maximum output, and counts no tokens.

	r = r.Clone(r.Context())
	prefix := "/key/" + f.wiring.Key + "/" + upstream
	r.URL.RawPath = prefix + r.URL.EscapedPath()
	r.URL.Path = prefix + r.URL.Path
	r.Host = f.wiring.Addr
	// The sidecar takes these headers for signs of a web page or of a remote caller. The proxy has authenticated the program.
	for _, name := range []string{"Origin", "Sec-Fetch-Site", "Forwarded", "X-Forwarded-For", "X-Real-Ip"} {
		r.Header.Del(name)
	}
	if terms.AsksForLimits(r) {
		r.Header.Del("Accept-Encoding") // The run reads the answer.
	}
	f.pass(w, r, direction, to.Session, to.Origin.String())
}

// pass gives a request to the sidecar, and logs an error status. The log has no query and no header, because they may contain keys.
func (f *front) pass(w http.ResponseWriter, r *http.Request, direction sidecar.Direction, session, origin string) {
	c := &call{run: f.keeper.runOf(session), login: terms.LoginOf(r.Header), fixed: direction.Unchanged}
	defer c.finish()
	if c.login.MayHavePlan {
		direction.OwnCredential = true // A key of the environment must not pay in place of the login.
	}
	c.header = r.Header
	c.origin = origin
	direction.OnAnswer = func(h *sidecar.Hold, answer *http.Response) { f.keeper.account.answered(c, h, answer) }
	direction.OnUncapped = func(route string) {
		c.run.count(func(t *tally) { t.uncapped.Add(route) })
	}
	r = r.WithContext(sidecar.WithDirection(context.WithValue(r.Context(), callKey{}, c), direction))
	path := strings.Replace(r.URL.Path, "/key/"+f.wiring.Key, "", 1)
	answer := &statusWriter{ResponseWriter: w}
	f.sidecar.ServeHTTP(answer, r)
	if answer.status >= http.StatusBadRequest {
		f.log.Info("a request has failed", "method", r.Method, "path", path, "status", answer.status)
	}
}

// statusWriter remembers the status of an answer.
type statusWriter struct {
	http.ResponseWriter
	status int
}

func (w *statusWriter) WriteHeader(status int) {
	w.status = status
	w.ResponseWriter.WriteHeader(status)
}

func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
