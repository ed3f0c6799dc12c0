package node

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"testing"
)

// A client that ends its half of the connection after a request receives the result of its write.
func TestAHalfClosedConnectionReceivesTheResultOfItsWrite(t *testing.T) {
	t.Parallel()
	n := open(t, peered(t, "a"))
	for i := range 20 {
		c, err := dialTCP(n.HTTPAddr())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := fmt.Fprintf(c, "PUT /v1/kv/k%d HTTP/1.1\r\nHost: %s\r\nContent-Length: 1\r\n\r\nx", i, n.HTTPAddr()); err != nil {
			t.Fatal(err)
		}
		if err := c.(*net.TCPConn).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		resp, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil || resp.StatusCode != http.StatusCreated {
			t.Errorf("write %d: %v %v, want 201", i, resp, err)
		}
		_ = c.Close()
	}
}
