package node

import (
	"fmt"
	"net"
	"strings"
	"testing"
)

// BenchmarkGetOverREST reads values of 256 bytes. Its baseline is a consume call for as many agents, over the same connection.
func BenchmarkGetOverREST(b *testing.B) {
	const keys = 100_000
	c := hotNode(b)
	var gets, misses, consumes [][]byte
	for len(gets) < keys {
		var puts []string
		for range 200 {
			name := fmt.Sprintf("full-%06d", len(gets)*7919%keys)
			puts = append(puts, fmt.Sprintf(`{"op":"put","key":%q,"value":"%0256d"}`, name, len(gets)))
			gets = append(gets, []byte("GET /v1/kv/"+name+" HTTP/1.1\r\nHost: x\r\nClawd-After: 0.0\r\n\r\n"))
			misses = append(misses, []byte("GET /v1/kv/no-"+name+" HTTP/1.1\r\nHost: x\r\n\r\n"))
			consumes = append(consumes, rawPost("/v1/agents/"+name+"/consume", `{"tokens":1}`))
		}
		loader := c.another() // a batch moves its connection to the general path
		loader.ask(rawPost("/v1/kv", `{"operations":[`+strings.Join(puts, ",")+`]}`))
		_ = loader.Close()
	}
	for _, row := range []struct {
		name, status string
		requests     [][]byte
	}{{"consume", "200", consumes}, {"get", "200", gets}, {"miss", "404", misses}} {
		b.Run(row.name, func(b *testing.B) {
			b.ReportAllocs()
			for _, r := range row.requests[:min(keys, 10*b.N)] {
				c.ask(r)
			}
			b.ResetTimer()
			before := processTime(b)
			for i := range b.N {
				if status := c.ask(row.requests[i%keys]); string(status) != row.status {
					b.Fatalf("status %s", status)
				}
			}
			b.ReportMetric(float64(processTime(b)-before)/float64(b.N), "cpu-ns/op")
		})
	}
}

// another opens a second connection to the node.
func (c *caller) another() *caller {
	conn, err := net.Dial("tcp", c.RemoteAddr().String())
	if err != nil {
		c.tb.Fatal(err)
	}
	return &caller{c.tb, conn, c.answer}
}
