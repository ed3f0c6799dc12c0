package launch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
)

// The port of the sidecar also answers the commands of clawd that a program starts inside its run. They send the key of the run as
// a bearer token, and their session in sessionHeader.
const (
	statusPath    = "/run/status"
	advicePath    = "/run/advice"
	nestPath      = "/run/nested"
	adaptPath     = "/run/adapt"
	apiPrefix     = "/v1/"
	sessionHeader = "X-Clawd-Session"
)

// InsideRun reports whether this process is, or descends from, the program of a run.
func InsideRun() bool { return os.Getenv(wiring.SessionVariable) != "" }

// OuterClient returns a client that can read the budgets and the usage of the run around this process, and can change nothing.
func OuterClient() (*client.Client, error) {
	if os.Getenv(wiring.URLVariable) == "" {
		return nil, outerRunError(errNoOuterURL)
	}
	return client.New(os.Getenv(wiring.URLVariable), client.Options{APIKey: os.Getenv(wiring.KeyVariable), HTTPClient: direct})
}

// direct calls the keeper without a proxy.
var direct = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

var errNoOuterURL = errors.New(wiring.URLVariable + " is not set")

// ErrNoOuterRun reports that the run in the environment does not answer.
var ErrNoOuterRun = errors.New("cannot reach the clawd run around this command")

func outerRunError(cause error) error {
	return fmt.Errorf("%w: %w: use a terminal outside of that run", ErrNoOuterRun, cause)
}

func controlRequest(ctx context.Context, method, path string, body io.Reader) (*http.Request, error) {
	if os.Getenv(wiring.URLVariable) == "" {
		return nil, outerRunError(errNoOuterURL)
	}
	request, err := http.NewRequestWithContext(ctx, method, os.Getenv(wiring.URLVariable)+path, body)
	if err != nil {
		return nil, outerRunError(err)
	}
	request.Header.Set("Authorization", "Bearer "+os.Getenv(wiring.KeyVariable))
	request.Header.Set(sessionHeader, os.Getenv(wiring.SessionVariable))
	return request, nil
}

// askOuterRun returns the text with which the keeper answers a request.
func askOuterRun(ctx context.Context, method, path string, body io.Reader) (string, error) {
	const maxAnswerBytes = 16 << 20 // more than the arguments and the variables of a process
	request, err := controlRequest(ctx, method, path, body)
	if err != nil {
		return "", err
	}
	answer, err := direct.Do(request)
	if err != nil {
		return "", outerRunError(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(io.LimitReader(answer.Body, maxAnswerBytes))
	if err == nil && answer.StatusCode != http.StatusOK {
		err = errors.New(strings.TrimSpace(string(text)))
	}
	if err != nil {
		return "", outerRunError(err)
	}
	return string(text), nil
}

func isControlPath(path string) bool {
	return slices.Contains([]string{statusPath, advicePath, nestPath, adaptPath}, path) || strings.HasPrefix(path, apiPrefix)
}

// serveControl answers a command that has shown the key of the run.
func (k *keeper) serveControl(w http.ResponseWriter, request *http.Request) {
	r := k.runOf(request.Header.Get(sessionHeader))
	switch request.URL.Path {
	case nestPath:
		k.serveNested(w, request, r)
	case adaptPath:
		r.serveShim(w, request)
	case statusPath, advicePath:
		s, err := k.status(request.Context(), r)
		switch {
		case err != nil:
			http.Error(w, err.Error(), http.StatusBadGateway)
		case request.URL.Path == statusPath:
			fmt.Fprint(w, s.Line())
		default:
			fmt.Fprint(w, r.advice(s, request.URL.Query().Get("listener")))
		}
	default:
		k.passQuestion(w, request)
	}
}

// passQuestion passes a request of the API to the node, if it only reads what the program may know.
func (k *keeper) passQuestion(w http.ResponseWriter, request *http.Request) {
	target, err := url.Parse(k.node.URL)
	if err != nil || !k.mayRead(request) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, `{"status":403,"title":"Forbidden","detail":"a program under clawd run can only read its budgets and usage: use another terminal"}`)
		return
	}
	proxy := httputil.ReverseProxy{
		Transport: k.node.Transport,
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(target)
			r.Out.Header = http.Header{"Accept": r.In.Header["Accept"]}
			if k.node.APIKey != "" {
				r.Out.Header.Set("Authorization", "Bearer "+k.node.APIKey)
			}
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, err.Error(), http.StatusBadGateway)
		},
	}
	proxy.ServeHTTP(w, request)
}

// mayRead reports whether a request reads prices, budgets or usage. The state belongs to one user, but a cluster has the agents of
// others, so there the request must name the agent of the run.
func (k *keeper) mayRead(request *http.Request) bool {
	segments := strings.Split(strings.TrimPrefix(request.URL.EscapedPath(), apiPrefix), "/")
	if request.Method != http.MethodGet || strings.Contains(request.URL.Path, "..") {
		return false
	}
	isOwn := func(agents ...string) bool { return k.Cluster == nil || slices.Equal(agents, []string{k.root.Agent}) }
	switch segments[0] {
	case "prices":
		return true
	case "usage":
		return isOwn()
	case "budgets":
		return isOwn(request.URL.Query()["agent"]...)
	case "agents":
		if len(segments) == 1 {
			return isOwn()
		}
		agent, err := url.PathUnescape(segments[1])
		return err == nil && isOwn(agent) && slices.Contains([]string{"", "usage", "explain"}, strings.Join(segments[2:], "/"))
	}
	return false
}
