package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/protobuf/encoding/protowire"
)

// envoyConnections is the number of connections of an Envoy with two workers.
const envoyConnections = 2

// runEnvoyLoad keeps l.connections calls of ShouldRateLimit in progress, and reports as wrk does. It writes the frames itself,
// because a client of gRPC would need as much of the machine as the server.
func runEnvoyLoad(ctx context.Context, l wrkLoad, addr string) (wrkResult, error) {
	requests := make([][]byte, l.agents)
	for i := range requests {
		requests[i] = envoyRequest(fmt.Sprintf("%05d", i))
	}
	var conns [envoyConnections]envoyConn
	var errs [envoyConnections]error
	var group sync.WaitGroup
	began := time.Now()
	for i := range conns {
		conns[i].requests = requests[i*len(requests)/len(conns) : (i+1)*len(requests)/len(conns)]
		group.Go(func() { errs[i] = conns[i].run(ctx, addr, max(l.connections/len(conns), 1), began.Add(l.duration)) })
	}
	group.Wait()
	if err := errors.Join(errs[:]...); err != nil {
		return wrkResult{}, err
	}
	r := wrkResult{DurationUS: uint64(time.Since(began).Microseconds())}
	var took []float64
	for i := range conns {
		took = append(took, conns[i].took...)
		r.NotOK += uint64(len(conns[i].took) - conns[i].allowed)
	}
	slices.Sort(took)
	r.Requests, r.P50US, r.P99US = uint64(len(took)), took[len(took)/2], took[len(took)*99/100]
	return r, nil
}

// envoyRequest is a message of gRPC with one descriptor.
func envoyRequest(user string) []byte {
	field := func(b []byte, n protowire.Number, value []byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(b, n, protowire.BytesType), value)
	}
	entry := field(field(nil, 1, []byte("user")), 2, []byte(user))
	request := field(field(nil, 1, []byte("bench")), 2, field(nil, 1, entry))
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(request))), request...)
}

// envoyHeaders are those that Envoy sends.
var envoyHeaders = [][2]string{
	{":method", "POST"},
	{":path", "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit"},
	{":authority", "ratelimit"},
	{":scheme", "http"},
	{"te", "trailers"},
	{"grpc-timeout", "10000m"},
	{"content-type", "application/grpc"},
	{"x-envoy-internal", "true"},
	{"x-forwarded-for", "127.0.0.1"},
	{"x-envoy-expected-rq-timeout-ms", "10000"},
}

// envoyConn is one connection of the load. Its calls in progress are far smaller than any window of flow control.
type envoyConn struct {
	requests [][]byte
	framer   *http2.Framer
	headers  [2][]byte // of the first call and of all others
	sent     []time.Time
	took     []float64 // µs
	allowed  int
}

func (c *envoyConn) run(ctx context.Context, addr string, calls int, end time.Time) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	in, out := bufio.NewReaderSize(conn, 64<<10), bufio.NewWriterSize(conn, 64<<10)
	c.framer = http2.NewFramer(out, in)
	c.framer.SetReuseFrames()
	c.encodeHeaders()
	_, err = out.WriteString(http2.ClientPreface)
	err = errors.Join(err, conn.SetDeadline(end.Add(readyLimit)), c.framer.WriteSettings(), c.framer.WriteWindowUpdate(0, 1<<31-1<<16))
	for err == nil {
		switch open := len(c.sent) - len(c.took); {
		case open < calls && (len(c.sent) == 0 || time.Now().Before(end)):
			err = c.send()
		case open == 0:
			return nil
		case in.Buffered() == 0 && out.Buffered() > 0:
			err = errors.Join(out.Flush(), ctx.Err())
		default:
			err = c.receive()
		}
	}
	return err
}

func (c *envoyConn) encodeHeaders() {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for i := range c.headers {
		for _, h := range envoyHeaders {
			_ = encoder.WriteField(hpack.HeaderField{Name: h[0], Value: h[1]}) // to memory
		}
		c.headers[i] = bytes.Clone(block.Next(block.Len()))
	}
}

func (c *envoyConn) send() error {
	n := len(c.sent)
	id := uint32(2*n + 1)
	c.sent = append(c.sent, time.Now())
	return errors.Join(
		c.framer.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: c.headers[min(n, 1)], EndHeaders: true}),
		c.framer.WriteData(id, true, c.requests[n%len(c.requests)]),
	)
}

func (c *envoyConn) receive() error {
	frame, err := c.framer.ReadFrame()
	switch f := frame.(type) {
	case *http2.DataFrame:
		if b := f.Data(); len(b) > 5 && bytes.HasPrefix(b[5:], []byte{1 << 3, 1}) { // overall_code is OK
			c.allowed++
		}
	case *http2.HeadersFrame:
		if f.StreamEnded() {
			c.took = append(c.took, float64(time.Since(c.sent[f.StreamID/2]).Microseconds()))
		}
	case *http2.SettingsFrame:
		if !f.IsAck() {
			return c.framer.WriteSettingsAck()
		}
	case *http2.PingFrame:
		return c.framer.WritePing(true, f.Data)
	case *http2.RSTStreamFrame:
		if f.ErrCode != http2.ErrCodeNo {
			return fmt.Errorf("the server reset a call: %v", f.ErrCode)
		}
	}
	return err
}
