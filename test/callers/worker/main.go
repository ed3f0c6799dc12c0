// Command worker is a service with the Go client at its defaults: worker holds|middleware PORT NODES MODEL.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/openclaw/clawd/client"
)

func main() {
	if err := run(os.Args[1], os.Args[2], os.Args[3], os.Args[4]); err != nil {
		panic(err)
	}
}

func run(kind, port, nodes, model string) error {
	c, err := client.New(nodes, client.Options{})
	if err != nil {
		return err
	}
	s := service{c, model}
	server := http.Server{Addr: "127.0.0.1:" + port, Handler: http.HandlerFunc(s.serveWithHold), ReadHeaderTimeout: time.Minute}
	if kind == "middleware" {
		options := client.MiddlewareOptions{Key: customerOf, Tokens: func(*http.Request) int64 { return 300 }}
		server.Handler = client.Middleware(c, options)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.ask(w, r) }))
	}
	stopping, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	go func() { slog.Info("the server has ended", "cause", server.ListenAndServe()) }()
	<-stopping.Done()
	err = server.Shutdown(context.Background())
	// The client of release 0.7.0 has no Close.
	if closer, ok := any(c).(interface{ Close(context.Context) error }); ok {
		err = errors.Join(err, closer.Close(context.Background()))
	}
	return err
}

func customerOf(r *http.Request) string { return r.Header.Get("X-Clawd-Agent") }

type service struct {
	client *client.Client
	model  string
}

func (s service) serveWithHold(w http.ResponseWriter, r *http.Request) {
	d, err := s.client.Holds.Create(r.Context(), customerOf(r), client.HoldRequest{Tokens: new(int64(1000))})
	if err == nil {
		err = d.Err()
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusTooManyRequests)
		return
	}
	if _, err := s.client.Holds.SettleWith(r.Context(), d.ID, client.Settlement{Usage: s.ask(w, r)}); err != nil {
		slog.Warn("a settlement has failed", "error", err)
	}
}

// ask calls the model, and returns its usage.
func (s service) ask(w http.ResponseWriter, r *http.Request) *client.HoldUsage {
	var answer struct{ Usage map[string]uint64 }
	request, _ := http.NewRequestWithContext(r.Context(), http.MethodPost, s.model, r.Body) // The URL is valid.
	response, err := http.DefaultClient.Do(request)
	if err == nil {
		err = errors.Join(json.NewDecoder(response.Body).Decode(&answer), response.Body.Close())
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
	}
	usage := &client.HoldUsage{Model: "acme-1"}
	usage.InputTokens = answer.Usage["prompt_tokens"]
	usage.OutputTokens = answer.Usage["completion_tokens"]
	return usage
}
