package node

import (
	"context"
	"fmt"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/test/replicatest"
)

// BenchmarkEnvoy measures allowed calls for 1,000 users. The figures include the gRPC client.
func BenchmarkEnvoy(b *testing.B) {
	const any = "127.0.0.1:0"
	n, err := Open(b.Context(), Options{DataDir: b.TempDir(), HTTPAddr: any, PeerAddr: any, GossipAddr: any, Gateways: Gateways{Envoy: any}})
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = n.Close(context.Background()) }()
	<-n.Ready()
	importEnvoy(b, n, api.DefaultTenant, `
		- {key: second, rate_limit: {unit: second, requests_per_unit: 1000000}}
		- {key: hour, rate_limit: {unit: hour, requests_per_unit: 1000000}}`)
	conn, err := grpc.NewClient("passthrough:///"+n.Gateways().Envoy, grpc.WithNoProxy(),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		b.Fatal(err)
	}
	defer conn.Close()
	for _, c := range [][2]string{{"second", ""}, {"hour", ""}, {"sent", "@1000000/2/1"}} {
		requests := make([]*emptypb.Empty, 1000)
		for i := range requests {
			requests[i] = envoyRequest(fmt.Sprintf("%s=%d %s", c[0], i, c[1])).opaque()
		}
		b.Run(c[0], func(b *testing.B) {
			b.ReportAllocs()
			began := replicatest.CPUTime(b)
			for i := 0; b.Loop(); i++ {
				var response emptypb.Empty
				if err := conn.Invoke(b.Context(), shouldRateLimit, requests[i%len(requests)], &response); err != nil {
					b.Fatal(err)
				}
				if m := protoMessage(response.ProtoReflect().GetUnknown()); m.number(1) != 1 || m.number(2, 2, 1) != 1_000_000 {
					b.Fatalf("the call was not counted and allowed: %x", m)
				}
			}
			b.ReportMetric(float64(replicatest.CPUTime(b)-began)/float64(b.N), "cpu-ns/op")
		})
	}
}
