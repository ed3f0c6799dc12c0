// Command baseline contains the servers that the benchmarks compare clawd with.
//
//	nethttp, mux, fasthttp   route the consume call and return a fixed response. They read no body and only count calls, so
//	                         the difference to clawd is the cost of the limiter, not of HTTP.
//	xrate                    net/http and a map of golang.org/x/time/rate limiters in one process
//	redis                    net/http, and a token bucket in Redis with a Lua script
//	synced                   gorilla/mux; responds to a usage report when it is written to a file and synced, in batches
//	model                    answers chat completions, and keeps streams open
//	proxy, pooled            httputil.ReverseProxy, without and with a pool of buffers
//	busy                     uses a given amount of processor time next to another server
//
// It is a separate module, so that its dependencies are not those of clawd. It is not an example of a good server.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
)

// answer has the fields and the length of a real decision.
const answer = `{"allowed":true,"agent":"bench-00000","tokens":1,"limit":1000000000,"remaining":999999999,"retry_after_ms":0,"reset_ms":1}` + "\n"

// counter counts the consume calls that a server has answered.
type counter = atomic.Uint64

func main() { os.Exit(run(os.Args[1:], os.Stderr)) }

func run(args []string, stderr io.Writer) int {
	flags := flag.NewFlagSet("baseline", flag.ContinueOnError)
	flags.SetOutput(stderr)
	addr := flags.String("addr", "127.0.0.1:0", "listen `address`")
	kind := flags.String("kind", "mux", "what answers: nethttp, mux, fasthttp, xrate, redis, synced, model, proxy, pooled or busy")
	file := flags.String("file", "", "`file` that -kind synced writes")
	redisAddr := flags.String("redis", "127.0.0.1:6379", "`address` of Redis, for -kind redis")
	upstream := flags.String("upstream", "", "`URL` that -kind proxy and pooled forward to")
	if err := flags.Parse(args); err != nil {
		return 2
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := serve(ctx, *kind, *addr, *redisAddr, *file, *upstream); err != nil {
		fmt.Fprintln(stderr, "baseline:", err)
		return 1
	}
	return 0
}

// serve answers on addr until ctx ends.
func serve(ctx context.Context, kind, addr, redisAddr, file, upstream string) error {
	var answered counter
	switch kind {
	case "fasthttp":
		return serveFast(ctx, addr, &answered)
	case "model":
		return serveHTTP(ctx, addr, model(&answered))
	case "proxy", "pooled":
		return serveProxy(ctx, addr, upstream, kind == "pooled")
	case "busy":
		return serveBusy(ctx, addr)
	case "redis":
		r, err := openRedis(ctx, redisAddr)
		if err != nil {
			return err
		}
		defer func() { _ = r.Close() }()
		return serveHTTP(ctx, addr, netHTTP(limited(r, &answered), &answered))
	case "synced":
		f, err := os.Create(file)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()
		return serveHTTP(ctx, addr, synced(&journal{file: f}, &answered))
	case "xrate":
		return serveHTTP(ctx, addr, netHTTP(limited(newLimiters(), &answered), &answered))
	case "nethttp":
		return serveHTTP(ctx, addr, netHTTP(fixed(&answered), &answered))
	case "mux":
		return serveHTTP(ctx, addr, gorilla(&answered))
	}
	return fmt.Errorf("unknown kind %q: nethttp, mux, fasthttp, xrate, redis, synced, model, proxy, pooled or busy", kind)
}
