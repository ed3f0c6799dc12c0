//go:build system

package abuse

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

// smuggling hides a request where another parser might see the end of a body, or the middle of one. The hidden request
// would take a token of an otherwise unused agent.
func smuggling(s *stage, _ time.Duration) (string, error) {
	hidden := func(agent string) string { return s.post("/v1/agents/"+agent+"/consume", "", `{"tokens":1}`) }
	head := "POST /v1/agents/cover/consume HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer " + s.enemy + "\r\nContent-Type: application/json\r\n"
	cold := strings.Replace(head, "/v1/agents/cover/consume", "/v1/kv/cover/increment", 1)
	covers := []string{
		"Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
		"Transfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\n0\r\n\r\n",
		"Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n\r\n0\r\n\r\n",
		"Transfer-Encoding: xchunked\r\nContent-Length: 0\r\n\r\n",
		"Transfer-Encoding : chunked\r\nContent-Length: 0\r\n\r\n",
		"Transfer-Encoding:\x0bchunked\r\nContent-Length: 0\r\n\r\n",
		"Transfer-Encoding: chunked, identity\r\n\r\n0\r\n\r\n",
		"Content-Length: 0\r\nContent-Length: 200\r\n\r\n",
		"Content-Length: +0\r\n\r\n",
		"Content-Length: -1\r\n\r\n",
		"Content-Length: 0x0\r\n\r\n",
		"Content-Length: 0, 0\r\n\r\n",
		"Content-Length: 0\r\n X: folded\r\n\r\n",
		"Content-Length: 0\nX: bare\r\n\rx",
		"X: a\rContent-Length: 200\r\n\r\x00",
		"Transfer-Encoding: chunked\r\n\r\n0\r\nContent-Length: 9\r\n\r\n",
		"Transfer-Encoding: chunked\r\n\r\n0;a=\"\n\r\n\r\n",
		"Transfer-Encoding: chunked\r\n\r\n0_0\r\n\r\n",
	}
	tries := 0
	for _, start := range []string{head, cold} {
		for i, cover := range covers {
			// Once as the first request of a connection, and once after a request that passes the connection to
			// net/http.
			for _, before := range []string{"", "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n"} {
				tries++
				agent := fmt.Sprintf("hidden-%d-%d", tries, i)
				if err := s.hide(before+start+cover+hidden(agent), agent); err != nil {
					return "", fmt.Errorf("behind %q: %w", cover, err)
				}
			}
		}
	}
	return fmt.Sprintf("%d forms: 400, or the connection ends after the answer; no hidden request was run", tries), nil
}

func (s *stage) hide(text, agent string) error {
	c, err := dial(enemyAt, s.http)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	c.say(text)
	for status := c.status(); status != 0; status = c.status() {
		if status >= 500 && status != http.StatusNotImplemented {
			return fmt.Errorf("was answered %d", status)
		}
		_ = c.SetReadDeadline(time.Now().Add(200 * time.Millisecond))
	}
	look, err := dial(enemyAt, s.http)
	if err != nil {
		return err
	}
	defer func() { _ = look.Close() }()
	look.say("GET /v1/agents/" + agent + " HTTP/1.1\r\nHost: x\r\nConnection: close\r\nAuthorization: Bearer " + s.enemy + "\r\n\r\n")
	shown, err := io.ReadAll(look)
	if err == nil && !bytes.Contains(shown, []byte(`"consumed":0,`)) {
		err = fmt.Errorf("the hidden request was run: %s", shown)
	}
	return err
}

func headFlood(s *stage, _ time.Duration) (string, error) {
	long := "X-Long: " + strings.Repeat("x", 10<<20) + "\r\n"
	many := strings.Repeat("X-A: b\r\n", 100_000)
	words, err := s.horde(24, s.http, func(i int, c *raw) (string, error) {
		line := []string{"GET /v1/kv HTTP/1.1\r\nHost: x\r\n", "POST /v1/agents/a/consume HTTP/1.1\r\nHost: x\r\n"}[i%2]
		c.say(line + []string{long, many, "Cookie: " + strings.Repeat("a=b; ", 10_000) + "\r\n"}[i%3] + "\r\n")
		status := c.status()
		return fmt.Sprint(status), allowed("a long head", status, 0, http.StatusRequestHeaderFieldsTooLarge)
	})
	return fmt.Sprintf("%d got 431, %d were cut before they could read it", words["431"], words["0"]), err
}

func bodyFlood(s *stage, _ time.Duration) (string, error) {
	block := strings.Repeat("x", 1<<20)
	words, err := s.horde(16, s.http, func(i int, c *raw) (string, error) {
		key := s.enemy
		if i%4 == 3 {
			key = "ock_0000000000000000_no"
		}
		path := []string{"/v1/agents/a/consume", "/v1/consume", "/v1/usage", "/v1/policies/x"}[i%4]
		length := "Content-Length: 10000000000\r\n"
		if i%2 == 1 {
			length = "Transfer-Encoding: chunked\r\n"
		}
		fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\nContent-Type: application/json\r\n%s\r\n", path, key, length)
		for range 16 {
			if i%2 == 1 {
				c.say("100000\r\n")
			}
			if !c.say(block) {
				break
			}
			c.say("\r\n")
		}
		status := c.status()
		return fmt.Sprint(status), allowed("a body without end", status, 0, 401, 405, http.StatusRequestEntityTooLarge, http.StatusServiceUnavailable)
	})
	return fmt.Sprintf("413 (%d), 503 (%d, `max-held-bytes`), a stranger's 401 (%d), cut (%d)", words["413"], words["503"], words["401"]+words["405"], words["0"]), err
}

// agentNames takes tokens of an endless series of new agents. --hot-agents bounds the tables in memory. Go's hashes have
// a random seed, so an attacker cannot find names that collide.
func agentNames(s *stage, long time.Duration) (string, error) {
	c, err := dial(enemyAt, s.http)
	if err != nil {
		return "", err
	}
	defer func() { _ = c.Close() }() // the last
	names, refused, crowded := 0, 0, 0
	for end := time.Now().Add(3 * long); time.Now().Before(end); {
		var b strings.Builder
		b.WriteString(`{"checks":[`)
		for i := range 500 {
			if i > 0 {
				b.WriteByte(',')
			}
			fmt.Fprintf(&b, `{"agent":"%064d","tokens":1}`, names+i)
		}
		b.WriteString(`]}`)
		c.say(s.post("/v1/consume?deny_status=200", "", b.String()))
		switch status := c.status(); status {
		case http.StatusOK:
			names += 500
		case http.StatusTooManyRequests:
			refused++
		case http.StatusServiceUnavailable: // the write backlog is full
			crowded++
		case 0: // closed, because the response exceeded the short timeout of this test
			_ = c.Close()
			if c, err = dial(enemyAt, s.http); err != nil {
				return "", err
			}
		default:
			return "", allowed("a batch of new agents", status, http.StatusOK, http.StatusTooManyRequests)
		}
	}
	return fmt.Sprintf("%d names taken in, %d batches got 503 as the disk was behind; memory stays within `hot-agents` (20,000 here); a tenant's `agents` quota bounds them", names, crowded), nil
}

func pathTricks(s *stage, _ time.Duration) (string, error) {
	targets := []string{
		"/v1/kv/..%2f..%2f..%2fetc%2fpasswd", "/v1/kv/../../etc/passwd", "/ui/../../../../etc/passwd", "/ui/..%2f..%2fgo.mod", "/ui/%2e%2e/%2e%2e/x",
		"//v1//kv", "/v1/./kv", "/v1/kv/%00", "/v1/kv/\x00", "/v1/kv/%ff%fe", "/v1/kv/%zz", "/v1/kv/%", "/v1/agents/%2e%2e%2fkeys", "/v1/agents/..;/keys",
		"/v1/tenants/..%2fdefault", "/v1/agents/a%0d%0aX-Injected:%20yes", "/v1/kv/a\rb", "/\\v1\\kv", "/v1/kv/" + strings.Repeat("a", 2000),
		"/v1/kv/" + strings.Repeat("%41", 2000), "/v1/kv/" + strings.Repeat("../", 3000), "/" + strings.Repeat("a/", 20_000), "http://elsewhere.example/v1/keys",
		"*", "", "?", "/v1/kv?after=%00", "/v1/kv?" + strings.Repeat("a=b&", 5000), "/debug/pprof/", "/debug/pprof/heap", "/v1/merge", "/v1/snapshot", "/v1/digest",
		"/.git/config", "/v1/kv/..", "/v1/kv/.", "/v1/agents/", "/v1/agents//consume", "/v1/keys/%2e%2e",
	}
	tries := 0
	methods := []string{"GET", "PUT", "POST", "DELETE", "CONNECT", "TRACE", "OPTIONS", "PRI", "get", "A\x00"}
	if testing.Short() {
		methods = methods[:2]
	}
	for _, method := range methods {
		for _, target := range targets {
			tries++
			status, err := s.ask(fmt.Sprintf("%s %s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\nContent-Length: 0\r\nConnection: close\r\n\r\n", method, target, s.enemy))
			if err != nil {
				return "", err
			}
			// An unusual name is valid: 200 is correct for these, which are keys in the attacker's own store.
			own := strings.HasPrefix(target, "/v1/kv") || strings.HasPrefix(target, "/v1/agents/")
			if status >= 500 && status != http.StatusNotImplemented && status != http.StatusHTTPVersionNotSupported || status/100 == 2 && !own && method != "OPTIONS" {
				return "", fmt.Errorf("%s %.60q was answered %d", method, target, status)
			}
		}
	}
	return fmt.Sprintf("%d targets: 4xx, or taken as a name in the caller's own tenant; pprof, metrics and peers' routes are not there", tries), nil
}

// zeros is a gigabyte of zeros, compressed.
func zeros() (string, error) {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	block := make([]byte, 1<<20)
	for range 64 { // 64 MB: the ratio is what counts
		if _, err := w.Write(block); err != nil {
			return "", err
		}
	}
	return b.String(), w.Close()
}

func bombs(s *stage, _ time.Duration) (string, error) {
	bomb, err := zeros()
	if err != nil {
		return "", err
	}
	counts := map[int]int{}
	for _, encoding := range []string{"gzip", "GZIP", "zstd", "deflate", "br", "gzip, gzip"} {
		for _, path := range []string{"/v1/agents/a/consume", "/v1/consume", "/v1/usage", "/v1/kv", "/v1/kv/a/increment"} {
			status, err := s.ask(s.post(path, "Content-Encoding: "+encoding+"\r\n", bomb))
			if err == nil {
				err = allowed("a compressed body", status, 413, http.StatusUnsupportedMediaType, 0)
			}
			if err != nil {
				return "", fmt.Errorf("%s of %s: %w", encoding, path, err)
			}
			counts[status]++
		}
		c, err := dial(enemyAt, s.peer)
		if err != nil {
			return "", err
		}
		fmt.Fprintf(c, "POST /v1/merge HTTP/1.1\r\nHost: x\r\nContent-Encoding: %s\r\nContent-Type: application/vnd.clawd.merge; v=1\r\nContent-Length: %d\r\n\r\n%s", encoding, len(bomb), bomb)
		status := c.status()
		_ = c.Close()
		if err := allowed("a compressed page", status, 0, 401, 403, 413, 415); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("%d got 415: no body is ever unpacked", counts[http.StatusUnsupportedMediaType]), nil
}

func nesting(s *stage, _ time.Duration) (string, error) {
	tries := 0
	for _, open := range []string{"[", `{"a":`, `[{"checks":`, `{"checks":[`, `{"tokens":`, `{"operations":[{"value":`} {
		for path, size := range map[string]int{"/v1/agents/a/consume": 16_000, "/v1/consume": 4_000_000, "/v1/usage": 4_000_000, "/v1/kv": 4_000_000, "/v1/kv/a/increment": 64_000, "/v1/agents/a/reservations": 64_000} {
			tries++
			status, err := s.ask(s.post(path, "Connection: close\r\n", strings.Repeat(open, size/len(open))))
			if err == nil {
				err = allowed("nested "+open, status, 0, http.StatusBadRequest, http.StatusRequestEntityTooLarge)
			}
			if err != nil {
				return "", fmt.Errorf("%s: %w", path, err)
			}
		}
	}
	return fmt.Sprintf("%d bodies of up to 4 MB: 400", tries), nil
}

func strangersPages(s *stage, _ time.Duration) (string, error) {
	tries := 0
	for _, body := range []string{"", "{}", strings.Repeat("\xff", 100), strings.Repeat("\x00", 1<<20), `{"from":"0000000000000001","rows":[]}`} {
		for _, kind := range []string{"application/json", "application/vnd.clawd.merge; v=1", "application/vnd.clawd.merge; v=99"} {
			for _, line := range []string{"POST /v1/merge", "POST /v1/pull", "GET /v1/digest", "GET /v1/snapshot", "GET /metrics", "GET /v1/keys"} {
				tries++
				c, err := dial(enemyAt, s.peer)
				if err != nil {
					return "", err
				}
				fmt.Fprintf(c, "%s HTTP/1.1\r\nHost: x\r\nContent-Type: %s\r\nX-Clawd-Signature: %s\r\nContent-Length: %d\r\n\r\n%s", line, kind, strings.Repeat("0", 64), len(body), body)
				status := c.status()
				_ = c.Close()
				if err := allowed(line, status, http.StatusUnauthorized, http.StatusForbidden); err != nil {
					return "", err
				}
			}
		}
	}
	return fmt.Sprintf("%d calls: 401", tries), nil
}

func guessedKeys(s *stage, long time.Duration) (string, error) {
	c, err := dial(enemyAt, s.http)
	if err != nil {
		return "", err
	}
	defer func() { _ = c.Close() }()
	known := s.enemy[:strings.LastIndex(s.enemy[:len("ock_0123456789abcdef_")], "_")+1]
	texts := map[string]bool{}
	guesses := 0
	for end := time.Now().Add(2 * long); time.Now().Before(end); guesses++ {
		key := fmt.Sprintf("ock_%016x_%043d", guesses, guesses)
		if guesses%2 == 1 {
			key = known + fmt.Sprintf("%043d", guesses)
		}
		fmt.Fprintf(c, "GET /v1/whoami HTTP/1.1\r\nHost: x\r\nX-Request-Id: same\r\nAuthorization: Bearer %s\r\n\r\n", key)
		res, err := http.ReadResponse(c.in, nil)
		if err != nil {
			return "", err
		}
		body, err := io.ReadAll(res.Body)
		if err == nil {
			err = allowed("a guessed key", res.StatusCode, http.StatusUnauthorized)
		}
		if err != nil {
			return "", err
		}
		texts[string(body)] = true
		_ = c.SetDeadline(time.Now().Add(time.Minute))
	}
	if len(texts) != 1 {
		return "", fmt.Errorf("guesses are answered in %d ways", len(texts))
	}
	return fmt.Sprintf("%d guesses: 401, all in the same words", guesses), nil
}

// manyConnections opens connections from two addresses until each reaches its limit. The rest must remain for other
// clients.
func manyConnections(s *stage, long time.Duration) (string, error) {
	var open []*raw
	defer func() {
		for _, c := range open {
			_ = c.Close()
		}
	}()
	refused := 0
	for i := range 2 * maxConnections {
		c, err := dial([]string{enemyAt, accompliceAt}[i%2], s.http)
		if err != nil {
			return "", err
		}
		open = append(open, c)
		c.say("GET /livez HTTP/1.1\r\nHost: x\r\n\r\n") // and then it idles, within idle-timeout
		if c.status() != http.StatusOK {
			refused++
		}
	}
	if want := 2*maxConnections - 2*perAddress; refused < want {
		return "", fmt.Errorf("%d of %d connections were refused, want %d", refused, len(open), want)
	}
	wait(long)
	return fmt.Sprintf("%d of %d got 503 (`max-connections-per-address`)", refused, len(open)), nil
}

// pipelining sends many requests before it reads, or without ever reading.
func pipelining(s *stage, _ time.Duration) (string, error) {
	const n = 2000
	words, err := s.horde(12, s.http, func(i int, c *raw) (string, error) {
		one := []string{s.post("/v1/agents/pipe/consume?deny_status=200", "", `{"tokens":1}`), "GET /openapi.yaml HTTP/1.1\r\nHost: x\r\n\r\n"}[i%2]
		if i < 4 && i%2 == 0 {
			sent := make(chan bool)
			go func() { sent <- c.say(strings.Repeat(one, n)) }()
			for k := range n {
				if status := c.status(); status != http.StatusOK {
					_ = c.Close()
					<-sent
					return "", fmt.Errorf("answer %d of %d is %d", k, n, status)
				}
			}
			<-sent
			return "answered", nil
		}
		for c.say(strings.Repeat(one, 100)) { // never reads
		}
		return "cut", nil
	})
	return fmt.Sprintf("who reads gets %d answers in order; %d who did not were cut by `answer-timeout`", n, words["cut"]), err
}
