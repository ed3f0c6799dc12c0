package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const redisConnections = 50

// generate sends n commands in pipelines of a length, as redis-benchmark does. It encodes them in advance and only counts the replies,
// because the one thread of redis-benchmark is slower than clawd.
func (s *redisServer) generate(ctx context.Context, agents, length, n int) (time.Duration, error) {
	random := rand.New(rand.NewPCG(1, 1))
	pipelines := make([][]byte, 10*agents/length+1)
	for i := range pipelines {
		for range length {
			pipelines[i] = appendCommand(pipelines[i], s.command, random.IntN(agents))
		}
	}
	var sent atomic.Int64
	next := func() []byte {
		if i := int(sent.Add(1) - 1); i*length < n {
			return pipelines[i%len(pipelines)]
		}
		return nil
	}
	var errs [redisConnections]error
	var group sync.WaitGroup
	began := time.Now()
	for i := range errs {
		group.Go(func() { errs[i] = sendPipelines(ctx, s.addr, length, next) })
	}
	group.Wait()
	return time.Since(began), errors.Join(errs[:]...)
}

func appendCommand(b []byte, command []string, agent int) []byte {
	b = fmt.Appendf(b, "*%d\r\n", len(command))
	for _, arg := range command {
		arg = strings.Replace(arg, randomAgent, fmt.Sprintf("%012d", agent), 1)
		b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(arg), arg)
	}
	return b
}

// sendPipelines sends each pipeline over one connection, after the last reply to the one before it has begun.
func sendPipelines(ctx context.Context, addr string, length int, next func() []byte) error {
	c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // everything is read
	in := make([]byte, 8<<10)
	for pipeline := next(); pipeline != nil; pipeline = next() {
		if err := c.SetDeadline(time.Now().Add(readyLimit)); err != nil {
			return err
		}
		if _, err := c.Write(pipeline); err != nil {
			return err
		}
		for replies := 0; replies < length; {
			n, err := c.Read(in)
			if err != nil {
				return fmt.Errorf("%d replies to a pipeline of %d: %w", replies, length, err)
			}
			// A reply is an array of numbers or PONG. An error is neither, and its connection times out.
			replies += bytes.Count(in[:n], []byte{'*'}) + bytes.Count(in[:n], []byte{'+'})
		}
	}
	return nil
}
