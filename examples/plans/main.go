// Command plans is a paid API whose customers have plans. docs/guide/plans.md walks through it.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/openclaw/clawd/client"
)

func main() {
	addr := flag.String("http-addr", "127.0.0.1:3000", "address of this service")
	nodes := flag.String("clawd", cmp.Or(os.Getenv(client.AddrVariable), "127.0.0.1:8080"), "address of a clawd node")
	flag.Parse()
	if err := run(*addr, *nodes); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(addr, nodes string) error {
	clawd, err := client.New(nodes, client.Options{APIKey: cmp.Or(os.Getenv("OPENCLAW_API_KEY"), os.Getenv(client.APIKeyVariable))})
	if err != nil {
		return err
	}
	stopped, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	server := &http.Server{Addr: addr, Handler: newService(clawd), ReadHeaderTimeout: 10 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	select {
	case err = <-failed:
	case <-stopped.Done():
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	return errors.Join(err, server.Shutdown(ctx), clawd.Close(ctx))
}
