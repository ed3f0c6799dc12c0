package node

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/format/document"
	envoyconfig "github.com/openclaw/clawd/internal/protocol/envoy/config"
)

const shouldRateLimit = "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit"

// envoyClient calls the rate limit service with requests and responses as text.
type envoyClient struct {
	*grpc.ClientConn
	t    *testing.T
	key  string
	last protoMessage // response
	hold string       // the last ID
}

func withEnvoy(t *testing.T, name string, join ...*Node) Options {
	o := peered(t, name, join...)
	o.Gateways.Envoy = "127.0.0.1:0"
	return o
}

// envoyNode starts a node with imported descriptors, whose clock stands at the beginning of a day.
func envoyNode(t *testing.T, o Options, descriptors string) (*Node, *testClock) {
	t.Helper()
	clock := &testClock{start: time.Now().Add(25 * time.Hour).Truncate(24 * time.Hour)}
	o.Now = clock.now
	n := open(t, o)
	waitReady(t, n)
	importEnvoy(t, n, api.DefaultTenant, descriptors)
	return n, clock
}

// importEnvoy imports descriptors of the domain d, one a line.
func importEnvoy(t testing.TB, n *Node, tenant, descriptors string) {
	t.Helper()
	f, err := document.Parse("d.yaml", []byte("domain: d\ndescriptors:\n"+strings.ReplaceAll(descriptors, "\t", "")))
	if err != nil {
		t.Fatal(err)
	}
	limits, err := envoyconfig.Translate(f)
	if err != nil || len(limits.Remarks) > 0 {
		t.Fatal(limits, err)
	}
	for _, p := range limits.Policies {
		if _, err := n.service.Admin.PutPolicy(t.Context(), tenant, p, api.Condition{}); err != nil {
			t.Fatal(err)
		}
	}
}

func dialEnvoy(t *testing.T, n *Node, options ...grpc.DialOption) *envoyClient {
	t.Helper()
	plain := []grpc.DialOption{grpc.WithNoProxy(), grpc.WithContextDialer(testNetwork.Dial), grpc.WithTransportCredentials(insecure.NewCredentials())}
	conn, err := grpc.NewClient("passthrough:///"+n.Gateways().Envoy, append(plain, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return &envoyClient{ClientConn: conn, t: t}
}

// protoMessage is an encoded message.
type protoMessage []byte

func (m protoMessage) with(field protowire.Number, value []byte) protoMessage {
	return protowire.AppendBytes(protowire.AppendTag(m, field, protowire.BytesType), value)
}

func (m protoMessage) withNumber(field protowire.Number, digits string) protoMessage {
	v, _ := strconv.ParseUint(digits, 10, 64)
	return protowire.AppendVarint(protowire.AppendTag(m, field, protowire.VarintType), v)
}

func (m protoMessage) all(field protowire.Number) (values []protoMessage) {
	for len(m) > 0 {
		num, typ, n := protowire.ConsumeField(m)
		value := m[protowire.SizeTag(num):n]
		if typ == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
		}
		m = m[n:]
		if num == field {
			values = append(values, value)
		}
	}
	return values
}

func (m protoMessage) at(path ...protowire.Number) protoMessage {
	for _, field := range path {
		m = append(m.all(field), nil)[0]
	}
	return m
}

func (m protoMessage) number(path ...protowire.Number) uint64 {
	v, _ := protowire.ConsumeVarint(m.at(path...))
	return v
}

func (m protoMessage) opaque() *emptypb.Empty {
	var e emptypb.Empty
	e.ProtoReflect().SetUnknown([]byte(m))
	return &e
}

// envoyRequest encodes descriptors, which semicolons separate. Their words are entries (key=value), their hits (+5, -5), their
// limit (@requests/unit/multiplier) and the hits of the request (#5).
func envoyRequest(text string) protoMessage {
	var none protoMessage
	request := none.with(1, []byte("d"))
	for words := range strings.SplitSeq(text, ";") {
		var d protoMessage
		for _, w := range strings.Fields(words) {
			switch w[0] {
			case '#':
				request = request.withNumber(3, w[1:])
			case '+':
				d = d.with(3, none.withNumber(1, w[1:]))
			case '-':
				d = d.with(3, none.withNumber(1, w[1:])).withNumber(4, "1")
			case '@':
				n := strings.Split(w[1:], "/")
				d = d.with(2, none.withNumber(1, n[0]).withNumber(2, n[1]).with(3, none.withNumber(1, n[2])))
			default:
				key, value, _ := strings.Cut(w, "=")
				d = d.with(1, none.with(1, []byte(key)).with(2, []byte(value)))
			}
		}
		request = request.with(2, d)
	}
	return request
}

// send returns the code of an error, or for each status: code, remaining/limit, unit, time until reset, shadow.
func (c *envoyClient) send(request protoMessage) string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	if c.key != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+c.key)
	}
	var response emptypb.Empty
	if err := c.Invoke(ctx, shouldRateLimit, request.opaque(), &response); err != nil {
		return status.Code(err).String()
	}
	c.last = protoMessage(response.ProtoReflect().GetUnknown())
	if id := c.last.at(6, 1, 2, 3); id != nil {
		c.hold = string(id)
	}
	var statuses []string
	var worst uint64
	for _, s := range c.last.all(2) {
		text := fmt.Sprint([]string{"?", "ok ", "over "}[s.number(1)], s.number(3))
		if s.at(2) != nil {
			unit := []string{"?", "second", "minute", "hour", "day", "month", "year", "week"}[s.number(2, 2)]
			if times := s.number(2, 4, 1); times > 0 {
				unit = fmt.Sprint(times, unit)
			}
			text += fmt.Sprintf("/%d %s %ds", s.number(2, 1), unit, s.number(4, 1))
		}
		if s.number(6) == 1 {
			text += " shadow"
		}
		statuses, worst = append(statuses, text), max(worst, s.number(1))
	}
	if c.last.number(1) != worst {
		c.t.Errorf("the overall code of %v is %d", statuses, c.last.number(1))
	}
	return strings.Join(statuses, "; ")
}

// expect is redisConn.expect for requests of Envoy.
func (c *envoyClient) expect(script string) {
	c.t.Helper()
	for line := range strings.Lines(script) {
		request, want, found := strings.Cut(strings.TrimSpace(line), " -> ")
		if !found {
			continue
		}
		got := c.send(envoyRequest(request))
		if start, open := strings.CutSuffix(want, "…"); got != want && !(open && strings.HasPrefix(got, start)) {
			c.t.Errorf("%.80s: got %.200s, want %s", request, got, want)
		}
	}
}

// expectHeader checks a header of the last response.
func (c *envoyClient) expectHeader(name, want string) {
	c.t.Helper()
	got := ""
	for _, h := range c.last.all(3) {
		if strings.EqualFold(string(h.at(1)), name) {
			got += string(h.at(2))
		}
	}
	if got != want {
		c.t.Errorf("%s is %q, want %q", name, got, want)
	}
}

// begin starts a call without its request.
func (c *envoyClient) begin() grpc.ClientStream {
	c.t.Helper()
	stream, err := c.NewStream(c.t.Context(), &grpc.StreamDesc{}, shouldRateLimit)
	if err != nil {
		c.t.Fatal(err)
	}
	return stream
}
