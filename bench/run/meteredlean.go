package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/clawd/internal/net/listener"
)

// leanConn is a client of clawd that does as little as redisConn does for Redis: it writes a request
// to its own connection, and reads the answer without parsing it. A heavier client would take the
// caches of the two cores from the server, and so raise the server's CPU time.
type leanConn struct {
	node     *keyedNode
	conn     net.Conn // nil until the first call
	in       *bufio.Reader
	lastUsed time.Time
	request  []byte
	body     []byte
}

// connect opens a connection, unless there is one that the node has not closed for idleness.
func (c *leanConn) connect(ctx context.Context) error {
	isOpen := c.conn != nil && time.Since(c.lastUsed) < listener.DefaultIdle-10*time.Second
	c.lastUsed = time.Now()
	if isOpen {
		return nil
	}
	conn, err := c.dial(ctx)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	c.conn, c.in = conn, bufio.NewReader(conn)
	return nil
}

func (c *leanConn) dial(ctx context.Context) (net.Conn, error) {
	if addr, isPlain := strings.CutPrefix(c.node.url, "http://"); isPlain {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	config := c.node.Options().HTTPClient.Transport.(*http.Transport).TLSClientConfig.Clone()
	config.NextProtos = []string{"http/1.1"}
	return (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", strings.TrimPrefix(c.node.url, "https://"))
}

// sell sends the same two requests as the Go client.
func (c *leanConn) sell(ctx context.Context, call meteredCall) error {
	if err := c.connect(ctx); err != nil {
		return err
	}
	agent := buyerName(call.customer)
	retryKey := "Idempotency-Key: clawd-retry:" + rand.Text() + "\r\n"
	granted, err := c.post("/v1/agents/"+agent+"/reservations", retryKey, fmt.Sprintf(`{"tokens":%d,"lease":true}`, reservedTokens), "201")
	if err != nil {
		return err
	}
	id, _, found := bytes.Cut(bytes.TrimPrefix(granted, []byte(`{"id":"`)), []byte(`"`))
	if !found || bytes.Count(granted, []byte(`"would_allow":true`)) != 3 {
		return fmt.Errorf("a reservation has not passed the three limits of the plan: %s", granted)
	}
	settlement := fmt.Sprintf(`{"agent":%q,"usage":{"model":%q,"input_tokens":%d,"output_tokens":%d}}`, agent, soldModel, call.input, call.output)
	_, err = c.post("/v1/reservations/"+string(id)+"/settle", "", settlement, "200")
	return err
}

// post returns the body of an answer with a status. It is valid until the next call.
func (c *leanConn) post(path, fields, body, status string) ([]byte, error) {
	c.request = fmt.Appendf(c.request[:0],
		"POST %s HTTP/1.1\r\nHost: 127.0.0.1\r\nAuthorization: Bearer %s\r\nContent-Type: application/json\r\n%sContent-Length: %d\r\n\r\n%s",
		path, c.node.key, fields, len(body), body)
	if _, err := c.conn.Write(c.request); err != nil {
		return nil, err
	}
	first, err := c.in.ReadString('\n')
	length := 0
	for line := []byte(first); err == nil && len(line) > len("\r\n"); line, err = c.in.ReadSlice('\n') {
		if text, found := bytes.CutPrefix(line, []byte("Content-Length: ")); found {
			length, _ = strconv.Atoi(string(bytes.TrimSpace(text))) // A wrong length fails the check of the answer.
		}
	}
	if err != nil {
		return nil, err
	}
	c.body = append(c.body[:0], make([]byte, length)...)
	if _, err := io.ReadFull(c.in, c.body); err != nil {
		return nil, err
	}
	if !strings.HasPrefix(first, "HTTP/1.1 "+status) {
		return nil, fmt.Errorf("%s got %s: %s", path, strings.TrimSpace(first), c.body)
	}
	return c.body, nil
}
