package node

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"
)

// BenchmarkGetOverREST reads values of 256 bytes under 100,000 keys. Its baseline is a consume call for 1,000 agents, whose buckets
// stay in memory. The rows take turns on one connection, so that a busy machine slows them alike. The CPU time includes that of the caller.
func BenchmarkGetOverREST(b *testing.B) {
	const keys, turn = 100_000, 1000
	c := hotNode(b)
	consumes, _ := hotRequests("full")
	var gets, misses [][]byte
	for len(gets) < keys {
		puts := make([]string, 200)
		for i := range puts {
			name := fmt.Sprintf("full-%06d", len(gets)*7919%keys)
			puts[i] = fmt.Sprintf(`{"op":"put","key":%q,"value":"%0256d"}`, name, len(gets))
			gets = append(gets, []byte("GET /v1/kv/"+name+" HTTP/1.1\r\nHost: x\r\nClawd-After: 0.0\r\n\r\n"))
			misses = append(misses, []byte("GET /v1/kv/no-"+name+" HTTP/1.1\r\nHost: x\r\n\r\n"))
		}
		c.ask(consumes[0])    // keeps the connection open
		loader := c.another() // a batch moves its connection to the general path
		loader.ask(rawPost("/v1/kv", `{"operations":[`+strings.Join(puts, ",")+`]}`))
		_ = loader.Close()
	}
	var spent [3]time.Duration
	rounds := 0
	for ; b.Loop(); rounds++ {
		for row, requests := range [][][]byte{consumes, gets, misses} {
			want, before := []string{"200", "200", "404"}[row], processTime(b)
			for _, r := range requests[rounds*turn%len(requests):][:turn] {
				if status := c.ask(r); string(status) != want {
					b.Fatalf("%s: status %s", r, status)
				}
			}
			spent[row] += processTime(b) - before
		}
	}
	b.ReportMetric(float64(spent[0])/float64(rounds*turn), "cpu-ns/consume")
	b.ReportMetric(float64(spent[1])/float64(rounds*turn), "cpu-ns/get")
	b.ReportMetric(float64(spent[1])/float64(spent[0]), "get/consume")
	b.ReportMetric(float64(spent[2])/float64(spent[0]), "miss/consume")
}

// another opens a second connection to the node.
func (c *caller) another() *caller {
	conn, err := net.Dial("tcp", c.RemoteAddr().String())
	if err != nil {
		c.tb.Fatal(err)
	}
	return &caller{c.tb, conn, c.answer}
}
