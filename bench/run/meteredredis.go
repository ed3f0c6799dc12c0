package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/clawd/internal/net/pki"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

// redisSeller is a Redis with its replicas. Like clawd, it answers a settlement after the fsync, and
// replicates asynchronously and without TLS.
type redisSeller struct {
	procs           []*process.Process
	dir             string       // of the primary
	conns           []*redisConn // one for each caller
	reserve, settle string       // the IDs of the scripts
}

// startRedisSeller uses the certificate and the key of a node.
func (b *bench) startRedisSeller(ctx context.Context, like *keyedNode, count int) (*redisSeller, error) {
	encrypted, err := process.FreeAddr()
	if err != nil {
		return nil, err
	}
	_, port, _ := net.SplitHostPort(encrypted)
	issued := pki.FilesOf(filepath.Dir(like.authority), "tls")
	s := &redisSeller{dir: b.dir("redis")}
	primary, err := s.start(ctx, b, s.dir, "--requirepass", like.key, "--appendfsync", "always", "--repl-diskless-sync-delay", "0",
		"--tls-port", port, "--tls-cert-file", issued.Cert, "--tls-key-file", issued.Key, "--tls-auth-clients", "no")
	for i := 1; i < count && err == nil; i++ {
		_, err = s.start(ctx, b, b.dir("redis"), "--masterauth", like.key, "--replicaof", "127.0.0.1", primary, "--appendfsync", "everysec")
	}
	if err := errors.Join(err, s.connect(ctx, encrypted, like, b.connections)); err != nil {
		return nil, err
	}
	return s, s.prepare(ctx, b.agents)
}

// start returns the plain port of a new server. Rewrites of its log are off, because the CPU time of
// their child process would not count anyway.
func (s *redisSeller) start(ctx context.Context, b *bench, dir string, flags ...string) (port string, err error) {
	addr, err := process.FreeAddr()
	if err := errors.Join(err, os.Mkdir(dir, 0o700)); err != nil {
		return "", err
	}
	host, port, _ := net.SplitHostPort(addr)
	argv := []string{"redis-server", "--bind", host, "--port", port, "--dir", dir, "--save", "", "--appendonly", "yes", "--auto-aof-rewrite-percentage", "0"}
	p, err := b.start("redis-server", append(argv, flags...)...)
	if err != nil {
		return "", err
	}
	s.procs = append(s.procs, p)
	return port, listens(ctx, p, addr)
}

func (s *redisSeller) connect(ctx context.Context, addr string, like *keyedNode, count int) error {
	dialer := tls.Dialer{Config: like.Options().HTTPClient.Transport.(*http.Transport).TLSClientConfig}
	for range count {
		conn, err := dialer.DialContext(ctx, "tcp", addr)
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		c := &redisConn{conn, bufio.NewReader(conn)}
		if err := c.expect("OK", "AUTH", like.key); err != nil {
			return err
		}
		s.conns = append(s.conns, c)
	}
	return nil
}

// prepare stores the scripts, the plan, the price and the assignments, and waits for the replicas.
func (s *redisSeller) prepare(ctx context.Context, customers int) error {
	c := s.conns[0]
	for file, id := range map[string]*string{"reserve.lua": &s.reserve, "settle.lua": &s.settle} {
		script, err := os.ReadFile(filepath.Join(filepath.Dir(bucketScript), file))
		if err != nil {
			return err
		}
		if *id, err = c.do("SCRIPT", "LOAD", string(script)); err != nil {
			return err
		}
	}
	const assign = `for i = 0, ARGV[1] - 1 do redis.call('HSET', 'customer:' .. i, 'plan', 'plan:pro') end return 'OK'`
	ctx, cancel := context.WithTimeout(ctx, readyLimit)
	defer cancel()
	replicas := len(s.procs) - 1
	return errors.Join(
		c.expect("3", "HSET", "plan:pro", "rate", 1_000_000, "monthly", 1_000_000_000, "parallel", 10),
		c.expect("2", "HSET", "price:"+soldModel, "input", 3000, "output", 15_000),
		c.expect("OK", "EVAL", assign, 0, customers),
		cluster.Until(ctx, func(context.Context) error { return c.expect(strconv.Itoa(replicas), "WAIT", replicas, 1000) }),
	)
}

func (s *redisSeller) sell(_ context.Context, caller int, call meteredCall) error {
	c, customer, id := s.conns[caller], buyerName(call.customer), rand.Text()
	now := time.Now().UTC()
	month := now.Format("200601")
	if err := c.expect("allowed", "EVALSHA", s.reserve, 3, customer, "open:"+customer, "key:"+id, id, reservedTokens, now.UnixMilli(), month); err != nil {
		return err
	}
	bill := customer + ":" + soldModel + ":"
	return c.expect("billed", "EVALSHA", s.settle, 6, customer, "open:"+customer, "event:"+id, "price:"+soldModel,
		"day:"+bill+now.Format("20060102"), "hour:"+bill+now.Format("2006010215"), id, reservedTokens, call.input, call.output, month)
}

func (s *redisSeller) processes() []*process.Process { return s.procs }

func (s *redisSeller) billed(context.Context) (float64, error) {
	const sum = `local n = 0 for _, k in ipairs(redis.call('KEYS', 'day:*')) do n = n + redis.call('HGET', k, 'requests') end return n`
	reply, err := s.conns[0].do("EVAL", sum, 0)
	if err != nil {
		return 0, err
	}
	return strconv.ParseFloat(reply, 64)
}

func (s *redisSeller) replicated(context.Context) (float64, error) {
	info, err := s.conns[0].do("INFO", "replication")
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(info, "master_repl_offset:")
	offset, _, _ := strings.Cut(rest, "\r")
	bytes, err := strconv.ParseFloat(offset, 64)
	return bytes * float64(len(s.procs)-1), err
}

// storedLater returns the size of a snapshot without the keys that would have expired.
func (s *redisSeller) storedLater(context.Context) (float64, error) {
	const expire = `for _, k in ipairs(redis.call('KEYS', '*')) do
		local left = redis.call('TTL', k)
		if left >= 0 and left < tonumber(ARGV[1]) then redis.call('DEL', k) end
	end return 'OK'`
	c := s.conns[0]
	if err := errors.Join(c.expect("OK", "EVAL", expire, 0, storedAfter.Seconds()), c.expect("OK", "SAVE")); err != nil {
		return 0, err
	}
	return bytesOfFiles(filepath.Join(s.dir, "dump.rdb"))
}

// redisConn sends commands whose reply is a text or a number.
type redisConn struct {
	out io.Writer
	in  *bufio.Reader
}

func (c *redisConn) do(args ...any) (string, error) {
	command := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		text := fmt.Sprint(arg)
		command = fmt.Appendf(command, "$%d\r\n%s\r\n", len(text), text)
	}
	if _, err := c.out.Write(command); err != nil {
		return "", err
	}
	line, err := c.in.ReadString('\n')
	if err != nil {
		return "", err
	}
	kind, text := line[0], strings.TrimSpace(line[1:])
	if kind == '+' || kind == ':' {
		return text, nil
	}
	size, err := strconv.ParseUint(text, 10, 24)
	if kind != '$' || err != nil {
		return "", fmt.Errorf("%s got the reply %q", args[0], line)
	}
	bulk := make([]byte, size+2)
	_, err = io.ReadFull(c.in, bulk)
	return string(bulk[:size]), err
}

// expect sends a command whose reply must begin with a text.
func (c *redisConn) expect(prefix string, args ...any) error {
	reply, err := c.do(args...)
	if err == nil && !strings.HasPrefix(reply, prefix) {
		return fmt.Errorf("%s got the reply %q, want %s", args[0], reply, prefix)
	}
	return err
}
