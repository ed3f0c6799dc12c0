package load

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// Options describe a load.
type Options struct {
	Addr string // host:port, an IPv4 address
	// More are further servers, among which the requests take turns as behind a load balancer.
	More []string
	// Redis says that the server answers with the reply of a limiter's script in Redis, and not in HTTP.
	Redis bool
	// Rate is the number of requests per second. Connections limits the requests in progress.
	Rate        float64
	Duration    time.Duration
	Connections int
	// Punctual ends the load after Duration, and drops the due requests that found no free connection by then.
	Punctual bool
	// Request returns the complete i-th request. The bytes must not change until the next call.
	Request func(i uint64) []byte
	// Progress, if set, is called periodically with the number of responses.
	Progress func(answered uint64)
}

// Result is the outcome of a load.
type Result struct {
	Due      uint64 // scheduled requests
	Answered uint64 // with status 200
	Refused  uint64 // with any other
	Lost     uint64 // not answered: the connection broke, or the load ended before
	Latency  Histogram
	CPU      time.Duration // of this generator
	Elapsed  time.Duration
}

// grace is how long the last responses may take after the last request was due.
const grace = 5 * time.Second

// Run sends the load and returns when it is complete, all connections are broken, or ctx has ended.
func Run(ctx context.Context, o Options) (*Result, error) {
	type outcome struct {
		res *Result
		err error
	}
	done := make(chan outcome)
	go func() {
		// The thread is restored and not ended, because processes that the caller started from it may be set to die with
		// it.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		res, err := run(ctx, o)
		done <- outcome{res, err}
	}()
	out := <-done
	return out.res, out.err
}

func run(ctx context.Context, o Options) (_ *Result, err error) {
	// Reduce the timer slack from 50 µs to 1 µs.
	if err := unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0); err != nil {
		return nil, fmt.Errorf("timer slack: %w", err)
	}
	defer func() { _ = unix.Prctl(unix.PR_SET_TIMERSLACK, 0, 0, 0, 0) }() // the default
	g := &generator{o: o, res: &Result{}}
	defer g.close()
	if err := g.open(); err != nil {
		return nil, err
	}
	cpu := threadCPU()
	g.start = time.Now()
	for ctx.Err() == nil && g.step() {
	}
	g.res.Elapsed = time.Since(g.start)
	g.res.CPU = threadCPU() - cpu
	g.res.Due = g.next
	g.res.Lost = g.next - g.res.Answered - g.res.Refused
	return g.res, nil
}

func threadCPU() time.Duration {
	var u unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_THREAD, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

type generator struct {
	o     Options
	res   *Result
	epoll int
	conns []conn
	free  [][]int // for each server, the indexes of its conns that wait for work
	alive int
	busy  int
	start time.Time
	next  uint64 // index of the next request
	told  time.Time
}

type conn struct {
	fd     int
	server int
	due    time.Time // of the request in progress
	busy   bool
	answer
}

func (g *generator) open() error {
	addrs := append([]string{g.o.Addr}, g.o.More...)
	g.free = make([][]int, len(addrs))
	var err error
	if g.epoll, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return fmt.Errorf("epoll: %w", err)
	}
	g.conns = make([]conn, g.o.Connections)
	for i := range g.conns {
		server := i % len(addrs)
		fd, err := dial(addrs[server])
		if err != nil {
			return fmt.Errorf("connect to %s: %w", addrs[server], err)
		}
		c := &g.conns[i]
		c.fd, c.server = fd, server
		c.answer = answer{buf: make([]byte, 4<<10), redis: g.o.Redis}
		g.alive++
		g.free[server] = append(g.free[server], i)
		if err := unix.EpollCtl(g.epoll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLRDHUP, Fd: int32(i)}); err != nil {
			return fmt.Errorf("epoll: %w", err)
		}
	}
	return nil
}

func dial(hostPort string) (int, error) {
	addr, err := net.ResolveTCPAddr("tcp4", hostPort)
	if err != nil {
		return 0, err
	}
	to := &unix.SockaddrInet4{Port: addr.Port, Addr: [4]byte(addr.IP.To4())}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	if err := errors.Join(
		unix.Connect(fd, to),
		unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1),
		unix.SetNonblock(fd, true),
	); err != nil {
		return 0, errors.Join(err, unix.Close(fd))
	}
	return fd, nil
}

func (g *generator) close() {
	for i := range g.conns {
		if g.conns[i].fd > 0 {
			_ = unix.Close(g.conns[i].fd)
		}
	}
	if g.epoll > 0 {
		_ = unix.Close(g.epoll)
	}
}

// dueAt returns the scheduled time of request i.
func (g *generator) dueAt(i uint64) time.Time {
	return g.start.Add(time.Duration(float64(i) / g.o.Rate * float64(time.Second)))
}

// step sends the due requests, waits for the next event, and reads the responses. It returns false at the end.
func (g *generator) step() bool {
	now := time.Now()
	end := g.start.Add(g.o.Duration)
	due := g.dueAt(g.next)
	late := g.o.Punctual && !now.Before(end)
	for g.canSend() && !due.After(now) && due.Before(end) && !late {
		g.send(due)
		due = g.dueAt(g.next)
	}
	over := late || !due.Before(end)
	if g.alive == 0 || over && (g.busy == 0 || now.After(end.Add(grace))) {
		return false
	}
	wait := 100 * time.Millisecond
	if g.canSend() && !over {
		wait = min(wait, max(due.Sub(now), 0))
	}
	g.wait(wait)
	if g.o.Progress != nil && now.Sub(g.told) > 5*time.Millisecond {
		g.told = now
		g.o.Progress(g.res.Answered)
	}
	return true
}

// nextServer returns the server whose turn it is.
func (g *generator) nextServer() int { return int(g.next % uint64(len(g.free))) }

func (g *generator) canSend() bool { return len(g.free[g.nextServer()]) > 0 }

// send begins the next request. One that breaks its connection is lost.
func (g *generator) send(due time.Time) {
	free := &g.free[g.nextServer()]
	last := len(*free) - 1
	i := (*free)[last]
	*free = (*free)[:last]
	c := &g.conns[i]
	request := g.o.Request(g.next)
	g.next++
	n, err := unix.Write(c.fd, request)
	if err != nil || n != len(request) { // a request is far smaller than a socket's buffer
		g.drop(c)
		return
	}
	c.due, c.busy = due, true
	g.busy++
	c.reset()
}

func (g *generator) drop(c *conn) {
	_ = unix.Close(c.fd)
	if c.busy {
		g.busy--
	}
	c.fd, c.busy = -1, false
	g.alive--
}

// wait polls for answers, for at most d.
func (g *generator) wait(d time.Duration) {
	var events [256]unix.EpollEvent
	n, err := unix.EpollWait(g.epoll, events[:], 0)
	if err == nil && n == 0 && d > 0 {
		timeout := unix.NsecToTimespec(d.Nanoseconds())
		fds := []unix.PollFd{{Fd: int32(g.epoll), Events: unix.POLLIN}}
		if _, err = unix.Ppoll(fds, &timeout, nil); err == nil {
			n, err = unix.EpollWait(g.epoll, events[:], 0)
		}
	}
	if err != nil {
		return // interrupted: come back
	}
	for _, e := range events[:n] {
		g.take(int(e.Fd))
	}
}

// take reads from connection i.
func (g *generator) take(i int) {
	c := &g.conns[i]
	if c.fd < 0 {
		return
	}
	n, err := unix.Read(c.fd, c.space())
	if err == unix.EAGAIN || err == unix.EINTR {
		return
	}
	if err != nil || n <= 0 || !c.busy {
		g.drop(c)
		g.free[c.server] = without(g.free[c.server], i)
		return
	}
	whole, status := c.more(n)
	if !whole {
		return
	}
	g.res.Latency.Add(time.Since(c.due))
	if status == 200 {
		g.res.Answered++
	} else {
		g.res.Refused++
	}
	c.busy = false
	g.busy--
	g.free[c.server] = append(g.free[c.server], i)
}

func without(free []int, i int) []int {
	kept := free[:0]
	for _, f := range free {
		if f != i {
			kept = append(kept, f)
		}
	}
	return kept
}
