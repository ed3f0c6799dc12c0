package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/bench/goal"
)

// sdkConnections is how many calls a program with the Go client or an SDK has in progress.
const sdkConnections = 16

// ordinaryRequests compares the requests of gateways and pooled connections with a plain consume call. All have an API key.
func ordinaryRequests(ctx context.Context, b *bench) (section, error) {
	n, err := b.startKeyed(ctx, false)
	if err != nil {
		return section{}, err
	}
	const body = "Content-Type: application/json\r\nContent-Length: 12\r\n\r\n" + `{"tokens":1}`
	const browser = "User-Agent: Mozilla/5.0\r\nAccept: */*\r\nOrigin: https://app.example\r\nCookie: session=0123456789abcdef\r\n"
	api, head := strings.TrimPrefix(n.url, "http://"), " HTTP/1.1\r\nHost: clawd\r\nAuthorization: Bearer "+n.key+"\r\n"
	forAgents := func(before, after string) (calls [][]byte) {
		for i := range b.agents {
			calls = append(calls, fmt.Appendf(nil, "%s%s-%05d%s", before, fullAgents, i, after))
		}
		return calls
	}
	plain := forAgents("POST /v1/agents/", "/consume"+head+body)
	var targets []*target
	for _, kind := range []struct {
		label    string
		requests rawRequests
	}{
		{"consume", rawRequests{addr: api, calls: plain}},
		{
			fmt.Sprintf("consume, with a read of an agent before every %d calls of a connection", readEvery),
			rawRequests{addr: api, calls: plain, read: []byte("GET /v1/agents/idle" + head + "\r\n")},
		},
		{"consume with a `wait_ms` that need not wait", rawRequests{addr: api, calls: forAgents("POST /v1/agents/", "/consume?wait_ms=1000"+head+body)}},
		{"check, as nginx sends it", rawRequests{addr: n.checkAddr, calls: forAgents("HEAD /?deny_status=403"+head+browser+"X-Clawd-Agent: ", "\r\n\r\n")}},
	} {
		t := b.target(kind.label, kind.label, n.node)
		t.answered, t.load.instead = n.admitted, kind.requests.run
		targets = append(targets, t)
	}
	c, err := b.between(ctx, targets, 2*b.options.rounds)
	if err != nil {
		return section{}, err
	}
	s := section{Setup: fmt.Sprintf("One node with an API key, %d connections, %d agents. Each load of %s is between two of plain calls, %d times; "+
		"ratios are to these two, the median with the interval it is in with a probability of 95 %%.", b.connections, b.agents, betweenLoad, c.times)}
	s.head("call", "CPU µs/call", "CPU ÷ consume")
	for _, t := range targets {
		ratio := "1"
		if r := c.ratios[t.name]; r != nil {
			ratio = within(2, r)
			s.Goals = append(s.Goals, goal.AtMost(t.label+": CPU ÷ consume", median(r), 1.2, "%.2f").AimIf(strings.Contains(t.label, "a read")))
		}
		s.row(t.label, fmt.Sprintf("%.2f", median(each(c.samples[t.name], sample.cpuPerRequest))), ratio)
	}
	return s, nil
}

// clientProgram sends consume calls to a node with one of clawd's own clients.
type clientProgram struct {
	name string
	run  func(context.Context, *keyedNode, wrkLoad) (wrkResult, error)
}

// encryptedClients compares the calls of the Go client and of both SDKs over TLS with their calls without it. A slower client makes
// each call more expensive, because the node falls asleep between calls, so each client is compared with itself.
func encryptedClients(ctx context.Context, b *bench) (section, error) {
	programs, err := clientPrograms(ctx)
	if err != nil {
		return section{}, err
	}
	plain, err := b.startKeyed(ctx, false)
	if err != nil {
		return section{}, err
	}
	encrypted, err := b.startKeyed(ctx, true)
	if err != nil {
		return section{}, err
	}
	s := section{Setup: fmt.Sprintf("Two nodes with an API key, one of them with TLS; %d calls in progress, %d agents. Each load of %s over TLS is between "+
		"two of the same client without it, %d times. CPU time is that of the node, with the handshakes.", sdkConnections, b.agents, betweenLoad, b.options.rounds)}
	s.head("client", "CPU µs/call", "with TLS", "with ÷ without TLS")
	for _, p := range programs {
		targetAt := func(name string, n *keyedNode) *target {
			t := b.target(name, name, n.node)
			t.answered, t.load.connections = n.admitted, sdkConnections
			t.load.instead = func(ctx context.Context, l wrkLoad, _ string) (wrkResult, error) { return p.run(ctx, n, l) }
			return t
		}
		c, err := b.between(ctx, []*target{targetAt("plain", plain), targetAt("TLS", encrypted)}, b.options.rounds)
		if err != nil {
			return section{}, fmt.Errorf("%s: %w", p.name, err)
		}
		cpu := func(name string) string {
			return fmt.Sprintf("%.1f", median(each(c.samples[name], sample.cpuPerRequest)))
		}
		s.row(p.name, cpu("plain"), cpu("TLS"), spread(c.ratios["TLS"]))
		s.Goals = append(s.Goals, goal.AtMost(p.name+": CPU with ÷ without TLS", median(c.ratios["TLS"]), 1.7, "%.2f"))
	}
	return s, nil
}

// clientTools are the paths that bench/clients/install.sh prints.
type clientTools struct{ python, node, packages, previous string }

func installClients(ctx context.Context) (clientTools, error) {
	install := exec.CommandContext(ctx, "bench/clients/install.sh")
	install.Stderr = os.Stderr
	out, err := install.Output()
	if err != nil {
		return clientTools{}, fmt.Errorf("install the SDKs: %w", err)
	}
	paths := strings.Split(string(out), "\n")
	return clientTools{paths[0], paths[1], paths[2], paths[3]}, nil
}

func clientPrograms(ctx context.Context) ([]clientProgram, error) {
	tools, err := installClients(ctx)
	return []clientProgram{
		{"Go client", runGoClient},
		{"Python SDK", sdkProgram(tools.python, "bench/clients/consume.py")},
		{"TypeScript SDK", sdkProgram(tools.node, "bench/clients/consume.mts")},
	}, err
}

// environment leads the SDKs of a repository to the node.
func (n *keyedNode) environment(source string) []string {
	return []string{
		"OPENCLAW_URL=" + n.url, "OPENCLAW_API_KEY=" + n.key, "OPENCLAW_CA_FILE=" + n.authority, "NODE_EXTRA_CA_CERTS=" + n.authority,
		"PYTHONPATH=" + source + "/sdk/python/src",
	}
}

func runGoClient(ctx context.Context, n *keyedNode, l wrkLoad) (wrkResult, error) {
	call := func(i int) error {
		_, err := n.Agents.Consume(ctx, fmt.Sprintf("%s-%05d", fullAgents, i%l.agents), 1) // the node's count shows a denial
		return err
	}
	return closedLoop(l, func() (func(int) error, error) { return call, nil })
}

// sdkProgram returns the function that runs a script of bench/clients.
func sdkProgram(interpreter, script string) func(context.Context, *keyedNode, wrkLoad) (wrkResult, error) {
	return func(ctx context.Context, n *keyedNode, l wrkLoad) (wrkResult, error) {
		cmd := exec.CommandContext(ctx, interpreter, script)
		cmd.Env = append(n.environment("."), "BENCH_CONNECTIONS="+strconv.Itoa(l.connections), "BENCH_AGENTS="+strconv.Itoa(l.agents),
			"BENCH_SECONDS="+fmt.Sprint(l.duration.Seconds()))
		out, err := cmd.CombinedOutput()
		if err != nil {
			return wrkResult{}, fmt.Errorf("%s: %w\n%s", script, err, out)
		}
		return parseWrk(out)
	}
}
