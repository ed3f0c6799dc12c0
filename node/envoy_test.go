package node

import (
	"context"
	"crypto/tls"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/virtual"
)

const tenAMinute = "- {key: u, rate_limit: {unit: minute, requests_per_unit: 10}}\n"

// refillingNode has the policy that version 0.2.0 imports for tenAMinute.
func refillingNode(t *testing.T, o Options) *Node {
	t.Helper()
	n, _ := envoyNode(t, o, "")
	p := wire.Policy{
		Name: "d/u=*", Match: "d/u=*", Capacity: 10, RefillRate: ratelimit.Whole(10), IntervalSeconds: ratelimit.Whole(60),
		AllowInline: new(true), Envoy: &ratelimit.EnvoyTerms{},
	}
	if _, err := n.service.Admin.PutPolicy(t.Context(), api.DefaultTenant, p, api.Condition{}); err != nil {
		t.Fatal(err)
	}
	return n
}

// The behaviour that envoyproxy/ratelimit documents, with an imported configuration.
func TestEnvoyGetsTheAnswersOfItsOwnService(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, clock := envoyNode(t, withEnvoy(t, "a"), `
		- {key: ip, rate_limit: {unit: second, requests_per_unit: 50}, descriptors: [{key: path, rate_limit: {unit: day, requests_per_unit: 5}}]}
		- {key: ip, value: blocked, rate_limit: {unit: minute, requests_per_unit: 0}}
		- {key: ip, value: office, rate_limit: {unlimited: true}}
		- {key: ip, value: listed}
		- {key: trial, shadow_mode: true, rate_limit: {unit: hour, requests_per_unit: 1}}
		- {key: file, value: "/own/*", rate_limit: {unit: hour, requests_per_unit: 2}}
		- {key: file, value: "/all/*", share_threshold: true, rate_limit: {unit: hour, requests_per_unit: 2}}
		- {key: free, rate_limit: {name: free, unit: hour, requests_per_unit: 1}}
		- {key: paid, rate_limit: {replaces: [{name: free}], unit: hour, requests_per_unit: 9}}
		- {key: plan, rate_limit: {unit: month, requests_per_unit: 9}}`)
		c := dialEnvoy(t, n)
		c.expect(strings.Repeat("ip=a -> ok …\n", 49) + `
		ip=a -> ok 0/50 second 1s
		ip=a -> over 0/50 second 1s
		ip=a; ip=b; other=x -> over 0/50 second 1s; ok 49/50 second 1s; ok 0
		ip=a path=x -> ok 4/5 day 86400s
		ip=a path=x deeper=y -> ok 0
		ip=a path=x #5 -> over 0/5 day 86400s
		ip=a path=x +0 -> over 0/5 day 86400s
		ip=a path=x @7/2/1 -> ok 6/7 minute 60s
		ip=blocked -> over 0/0 minute 0s
		ip=office; ip=listed; ip=listed path=x -> ok 4294967295; ok 4294967295; ok 4294967295
		file=/own/a; file=/own/b -> ok 1/2 hour 3600s; ok 1/2 hour 3600s
		file=/all/a; file=/all/b; file=/all/c -> ok 1/2 hour 3600s; ok 0/2 hour 3600s; over 0/2 hour 3600s
		free=a; paid=a -> ok 0; ok 8/9 hour 3600s
		free=a -> ok 0/1 hour 3600s
		plan=a -> ok 8/9 month …
		trial=a; trial=a -> ok 0/1 hour 3600s; ok 0/1 hour 3600s shadow
	`)
		c.expectHeader("RateLimit", "")
		clock.advance(time.Hour)
		c.expect("ip=a; free=a -> ok 49/50 second 1s; ok 0/1 hour 3600s")
		importEnvoy(t, n, api.DefaultTenant, "- {key: free, rate_limit: {unit: minute, requests_per_unit: 60}}")
		c.expect("free=b -> ok 59/60 minute 60s")
		if err := testutil.ScrapeAndCompare("http://"+n.HTTPAddr()+"/metrics", strings.NewReader(`
		# HELP clawd_envoy_descriptors_total Descriptors in requests of Envoy, by result; unmatched ones have no policy and are not limited.
		# TYPE clawd_envoy_descriptors_total counter
		clawd_envoy_descriptors_total{result="allowed"} 65
		clawd_envoy_descriptors_total{result="denied"} 6
		clawd_envoy_descriptors_total{result="replaced"} 1
		clawd_envoy_descriptors_total{result="reported"} 0
		clawd_envoy_descriptors_total{result="unlimited"} 3
		clawd_envoy_descriptors_total{result="unmatched"} 2
	`), "clawd_envoy_descriptors_total"); err != nil {
			t.Error(err)
		}
	})
}

func TestImportedAndSentLimitsAreFixedWindows(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, clock := envoyNode(t, withEnvoy(t, "a"), `
		- {key: u, rate_limit: {unit: minute, requests_per_unit: 10}}
		- {key: f, value: "a*", share_threshold: true, rate_limit: {name: files, unit: minute, requests_per_unit: 2}}
		- {key: trial, shadow_mode: true, rate_limit: {unit: minute, requests_per_unit: 1}}
		- {key: trial, value: none, shadow_mode: true, rate_limit: {unit: minute, requests_per_unit: 0}}`)
		c := dialEnvoy(t, n)
		clock.advance(20 * time.Second)
		c.expect(`
		u=a +0 -> ok 10/10 minute 40s
		u=a +10; f=a1; f=a2 -> ok 0/10 minute 40s; ok 1/2 minute 40s; ok 0/2 minute 40s
		trial=a; trial=a +5; trial=a +0; trial=none -> ok 0/1 minute 40s; ok 0/1 minute 40s shadow; ok 0/1 minute 40s shadow; ok 4294967295 shadow
		x=a @100/2/1 +3; x=a @6/4/1 +3 -> ok 97/100 minute 40s; ok 3/6 day 86380s
		x=a @100/2/1 +3; x=a @6/4/1 +3 -> ok 94/100 minute 40s; ok 0/6 day 86380s
		x=b @1/1/55 -> ok 0/1 55second …
	`)
		if got := c.last.all(3); len(got) != 2 || strings.Contains(string(c.last), "clawd-unit") {
			t.Errorf("fields of a sent limit: %q", got)
		}
		clock.advance(39 * time.Second)
		c.expect("u=a; f=a3 -> over 0/10 minute 1s; over 0/2 minute 1s")
		if statuses := c.last.all(2); c.last.at(3) != nil || statuses[0].at(2, 3) != nil || string(statuses[1].at(2, 3)) != "files" {
			t.Errorf("want no fields, and only the name from the file: %q", c.last)
		}
		clock.advance(time.Second)
		c.expect(`
		u=a +10; f=a3; trial=a -> ok 0/10 minute 60s; ok 1/2 minute 60s; ok 0/1 minute 60s
		x=a @100/2/1; x=a @6/4/1 -> ok 99/100 minute 60s; over 0/6 day 86340s
		x=a @8/4/1 -> ok 1/8 day 86340s
	`)
	})
}

// A gateway asks with 0 hits, and sends the cost after the call. Envoy does not mark that request.
func TestCostsThatEnvoyReportsAfterwardsCount(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		for _, atomic := range []bool{false, true} {
			o := withEnvoy(t, "a")
			o.Gateways.EnvoyAtomic = atomic
			n, clock := envoyNode(t, o, `
			- {key: minute, rate_limit: {unit: minute, requests_per_unit: 1000}}
			- {key: hour, rate_limit: {unit: hour, requests_per_unit: 1000}}`)
			c := dialEnvoy(t, n)
			for range 2 {
				for _, d := range []string{"minute=%d", "hour=%d", "sent=%d @1000/2/1", "minute=x%d; hour=other"} {
					for cost, want := range map[int]int{1500: 1, 600: 2, 250: 4} {
						first, others, _ := strings.Cut(fmt.Sprintf(d, cost), ";")
						if others != "" {
							others = ";" + others
						}
						admitted := 0
						for ; admitted < 20 && strings.HasPrefix(c.send(envoyRequest(first+" +0"+others)), "ok"); admitted++ {
							c.send(envoyRequest(fmt.Sprintf("%s +%d%s", first, cost, others)))
						}
						if admitted != want {
							t.Errorf("atomic %v, %s: %d calls that cost %d, want %d", atomic, d, admitted, cost, want)
						}
					}
				}
				clock.advance(time.Hour)
			}
		}
	})
}

func TestEachCallOfEnvoyCountsOnce(t *testing.T) {
	for name, c := range map[string]struct {
		calls []string
		want  wire.TrafficCounts
	}{
		"a question under a spent limit": {
			[]string{"u=a +0", "u=a +10", "u=a +0", "u=a +0"}, wire.TrafficCounts{Allowed: 2, Denied: 2, AllowedTokens: 10},
		},
		"a limit of 0":                {[]string{"none=a", "none=a +0"}, wire.TrafficCounts{Denied: 2}},
		"a denial that uses the rest": {[]string{"u=a +7", "u=a +7"}, wire.TrafficCounts{Allowed: 1, Denied: 1, AllowedTokens: 7}},
		"a cost after the call":       {[]string{"u=a +0", "u=a clawd.charge=1 +25"}, wire.TrafficCounts{Allowed: 1, AllowedTokens: 25}},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				n, _ := envoyNode(t, withEnvoy(t, "a"), tenAMinute+"- {key: none, rate_limit: {unit: minute, requests_per_unit: 0}}")
				envoy := dialEnvoy(t, n)
				for _, call := range c.calls {
					envoy.send(envoyRequest(call))
				}
				got := trafficAt(t, n, "").Total
				got.DeniedTokens = 0
				if got != c.want {
					t.Errorf("the history has %+v, want %+v", got, c.want)
				}
			})
		})
	}
}

func TestLongDescriptorsHaveALimitEach(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		route := "httproute/shop/checkout/rule/0/match/0/*_shop_example_com"
		n, _ := envoyNode(t, withEnvoy(t, "a"), strings.ReplaceAll(`
		- {key: "ROUTE", value: "ROUTE", descriptors: [
		  {key: u, rate_limit: {name: users, unit: minute, requests_per_unit: 1}},
		  {key: u, value: vip, rate_limit: {unit: day, requests_per_unit: 7, replaces: [{name: users}]}}]}
		- {key: p, value: `+strings.Repeat("p", 120)+`, descriptors: [{key: u, rate_limit: {unit: minute, requests_per_unit: 1}}]}`, "ROUTE", route))
		c, above := dialEnvoy(t, n), route+"="+route
		for _, entry := range []string{above, "p=" + strings.Repeat("p", 120)} {
			for _, user := range []string{"", "a", "ada", "bob", "2001:db8::1", strings.Repeat("x", 500) + "1", strings.Repeat("x", 500) + "2"} {
				d := entry + " u=" + user
				c.expect(d + " -> ok 0/1 minute 60s\n" + d + " -> over 0/1 minute 60s")
			}
		}
		c.expect(above + " u=ada; " + above + " u=vip -> ok 0; ok 6/7 day 86400s")
		c.expect(strings.ReplaceAll(above, "*", "www") + " u=ada -> ok 0")
	})
}

func TestEnvoyHitsOfARefillingLimit(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := refillingNode(t, withEnvoy(t, "a"))
		c := dialEnvoy(t, n)
		c.expect(`
		u=a #0 -> ok 9/10 minute 6s
		u=a #3; u=b +5; u=c +0 -> ok 6/10 minute 24s; ok 5/10 minute 30s; ok 10/10 minute 0s
		u=a -2 -> ok 0
		u=c; u=a +10; u=b +6 -> ok 9/10 minute 6s; over 8/10 minute 12s; over 5/10 minute 6s
	`)
		c.expectHeader("Retry-After", "12")
		c.expectHeader("RateLimit", `"d/u=*";r=8;t=48`)
		c.expect("u=a +18446744073709551615 -> over 8/10 …")
		c.expectHeader("Retry-After", "")
		c.expect(`
		u=a clawd.charge=1 +12 -> ok 0
		u=a +0 -> over 0/10 minute 30s
		u=a; clawd.settle=unknown -> over 0/10 minute 30s; ok 0
		x=a @2/2/5 -> ok 1/2 5minute 300s
		x=a @2/2/5 +0 -> ok 1/2 5minute 300s
		x=a @2/2/5 +3 -> over 0/2 …
		x=a @0/2/1 -> over 0/0 minute 0s
	`)
		if _, err := n.public().StopAgent(t.Context(), api.DefaultTenant, wire.Stop{Agent: "d/y=*", Reason: "loop"}); err != nil {
			t.Fatal(err)
		}
		c.expect("y=a -> over …")
	})
}

// Clients choose the values, and Envoy forwards a request after an error.
func TestNoValueEscapesItsLimitInEnvoy(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, _ := envoyNode(t, withEnvoy(t, "a"), `- {key: u, value: "*z", rate_limit: {unit: minute, requests_per_unit: 1}}`)
		sessions := wire.Policy{Name: "d/s=a", Limits: []ratelimit.LimitSpec{{
			Name: "each", Scope: ratelimit.ScopeSession, Capacity: ratelimit.WholeQuantity(1), RefillRate: ratelimit.WholeQuantity(1), IntervalSeconds: ratelimit.Whole(60),
		}}}
		if _, err := n.service.Admin.PutPolicy(t.Context(), api.DefaultTenant, sessions, api.Condition{}); err != nil {
			t.Fatal(err)
		}
		c, long := dialEnvoy(t, n), strings.Repeat("x", 60_000)
		for _, value := range []string{"", "a/b=c", "a%2Fb%3Dc", "\x00\xff", "*", long + "1", long + "2"} {
			for _, d := range []string{"u=" + value + "z", "x=" + value + " @1/2/1", "s=a clawd.session=" + value} {
				c.expect(d + " -> ok 0/1 minute 60s\n" + d + " -> over 0/1 minute 60s")
			}
		}
	})
}

func TestAtomicRequestsOfEnvoy(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := withEnvoy(t, "a")
		o.Gateways.EnvoyAtomic = true
		dialEnvoy(t, refillingNode(t, o)).expect(`
		u=a +10; x=y; u=b -> ok 0/10 minute 60s; ok 0; ok 9/10 minute 6s
		u=b; u=a -> ok 9/10 minute 6s; over 0/10 minute 6s
		u=b; u=a +0 -> ok 9/10 minute 6s; over 0/10 minute 6s
		u=b; u=c +11 -> ok 9/10 minute 6s; over 10/10 minute 0s
		u=b +5; u=b +5 -> over 9/10 …
		u=b +6; u=b +6 -> over 9/10 …
		u=b; u=a clawd.hold=h -> ok 9/10 minute 6s; over 0/10 minute 6s
		u=b clawd.hold=h; u=a -> ok 8/10 minute 12s; over 0/10 minute 6s
		u=b +0 -> ok 9/10 minute 6s
	`)
	})
}

func TestEnvoySettlesHoldsOnAnyNode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, withEnvoy(t, "a"))
		b := open(t, withEnvoy(t, "b", a))
		waitReady(t, a, b)
		meet(t, a, b)
		importEnvoy(t, a, api.DefaultTenant, "- {key: u, rate_limit: {unit: year, requests_per_unit: 100}}")
		onA, onB := dialEnvoy(t, a), dialEnvoy(t, b)
		onA.expect(`
		u=a clawd.hold=h clawd.ttl=900 +60 -> ok 40/100 …
		u=a clawd.hold=h +60 -> over 40/100 …
		u=a clawd.hold=h +101 -> over 40/100 …
	`)
		eventually(t, "b settles the hold", func() bool { return onB.send(envoyRequest("+5 clawd.settle="+onA.hold)) == "ok 0" })
		eventually(t, "a has the rest", func() bool { return strings.HasPrefix(onA.send(envoyRequest("u=a +0")), "ok 95/100 ") })
	})
}

func TestEnvoyHasKeysTenantsQuotasAndTLS(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := withEnvoy(t, "a")
		o.TLS = filesIn(t)
		roots := selfSigned(t, o.TLS, 1)
		n, _ := envoyNode(t, o, tenAMinute)
		dialEnvoy(t, n).expect("u=a -> Unavailable")
		c := dialEnvoy(t, n, grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{RootCAs: roots})))
		c.expect("u=a -> ok 9/10 …")
		admin := n.admin(t, firstKey(t, n).Key)
		c.expect("u=a -> Unauthenticated")
		if got, err := healthpb.NewHealthClient(c).Check(t.Context(), &healthpb.HealthCheckRequest{}); got.GetStatus() != healthpb.HealthCheckResponse_SERVING {
			t.Errorf("health: %v, %v", got, err)
		}
		if _, _, err := n.service.PutTenant(t.Context(), "acme", wire.NewTenant{Quota: wire.Quota{RequestsPerSecond: 10}}); err != nil {
			t.Fatal(err)
		}
		use := func(role access.Role) (id string) {
			key, err := n.service.Admin.CreateAPIKey(t.Context(), admin, wire.NewAPIKey{Tenant: "acme", Role: string(role)})
			if err != nil {
				t.Fatal(err)
			}
			c.key = key.Key
			return key.ID
		}
		use(access.ReadOnly)
		c.expect("u=a -> PermissionDenied")
		id := use(access.Consumer)
		c.expect("u=a -> ok 0")
		importEnvoy(t, n, "acme", tenAMinute)
		c.expect("u=a -> ok 9/10 …\n" + strings.Repeat("x=y;", 9) + "x=y -> ResourceExhausted")
		if _, err := n.service.Admin.RevokeAPIKey(t.Context(), admin, id); err != nil {
			t.Fatal(err)
		}
		c.expect("u=a -> Unauthenticated")
	})
}

func TestInvalidRequestsOfEnvoyConsumeNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, _ := envoyNode(t, withEnvoy(t, "a"), tenAMinute)
		c, valid := dialEnvoy(t, n), envoyRequest("u=a")
		for end := range valid {
			if got := c.send(valid[:end]); got != "InvalidArgument" {
				t.Errorf("%d bytes: %s", end, got)
			}
		}
		c.expect(`
		u=a; u=b clawd.typo=1 -> InvalidArgument
		u=a; u=b clawd.hold=h -1 -> InvalidArgument
		u=a; u=b clawd.hold= -> InvalidArgument
		u=a; u=b clawd.hold=h clawd.ttl=0 -> InvalidArgument
		u=a; u=b @1/9/1 -> InvalidArgument
		u=a; u=b @1/6/4294967295 -> InvalidArgument
		` + strings.Repeat("u=a;", 256) + `u=a -> InvalidArgument
		u=a; u=` + strings.Repeat("x", 128<<10) + ` -> ResourceExhausted
		clawd.settle=unknown -> NotFound
		u=a -> ok 9/10 …
	`)
	})
}

func TestCallsOfEnvoyAreBounded(t *testing.T) {
	t.Parallel()
	t.Run("in time", func(t *testing.T) {
		virtual.Test(t, func(t *testing.T) {
			o := withEnvoy(t, "a")
			o.Patience.Body = 50 * time.Millisecond
			n, _ := envoyNode(t, o, "")
			if err := dialEnvoy(t, n).begin().RecvMsg(new(emptypb.Empty)); status.Code(err) != codes.DeadlineExceeded {
				t.Error(err)
			}
		})
	})
	t.Run("in number", func(t *testing.T) {
		virtual.Test(t, func(t *testing.T) {
			o := withEnvoy(t, "a")
			o.MaxHeldBytes = 16 << 20
			n, _ := envoyNode(t, o, "")
			slow, c := dialEnvoy(t, n), dialEnvoy(t, n)
			eventually(t, "calls are refused", func() bool {
				for range 16 {
					slow.begin()
				}
				return c.send(envoyRequest("u=a")) == "Unavailable"
			})
			_ = slow.Close()
			eventually(t, "calls are answered", func() bool { return c.send(envoyRequest("u=a")) == "ok 0" })
		})
	})
}

func TestStoppingAnswersTheCallsOfEnvoy(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := withEnvoy(t, "a")
		o.Patience.Header = 10 * time.Minute
		n, err := Open(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		waitReady(t, n)
		importEnvoy(t, n, api.DefaultTenant, tenAMinute)
		silent, err := dialTCP(n.Gateways().Envoy) // which the node must not wait for
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
		c := dialEnvoy(t, n)
		begun := c.begin()
		c.expect("u=a -> ok …") // so the other call has arrived
		watch, err := healthpb.NewHealthClient(c).Watch(t.Context(), &healthpb.HealthCheckRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := watch.Recv(); got.GetStatus() != healthpb.HealthCheckResponse_SERVING {
			t.Errorf("watch: %v, %v", got, err)
		}
		n.health.Advance(health.Draining)
		if got, err := watch.Recv(); got.GetStatus() != healthpb.HealthCheckResponse_NOT_SERVING {
			t.Errorf("watch: %v, %v", got, err)
		}
		if got, err := healthpb.NewHealthClient(c).Check(t.Context(), &healthpb.HealthCheckRequest{}); got.GetStatus() != healthpb.HealthCheckResponse_NOT_SERVING {
			t.Errorf("health: %v, %v", got, err)
		}
		closed := make(chan error, 1)
		go func() { closed <- n.Close(context.Background()) }()
		eventually(t, "the node tells the client to leave", func() bool { return c.GetState() != connectivity.Ready })
		if err := begun.SendMsg(envoyRequest("u=a").opaque()); err != nil {
			t.Error(err)
		}
		if err := begun.RecvMsg(new(emptypb.Empty)); err != nil {
			t.Error(err)
		}
		if _, err := watch.Recv(); status.Code(err) != codes.Unavailable {
			t.Errorf("the watch ends with %v", err)
		}
		if err := <-closed; err != nil {
			t.Error(err)
		}
	})
}
