package main

import (
	"encoding/json"
	"errors"
	"log/slog"
	"math/big"
	"net/http"
	"strconv"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/rating"
)

// maxCount fits into the smallest plan.
const maxCount = 1000

// service sells prime numbers. Each number costs one token.
type service struct{ clawd *client.Client }

func newService(clawd *client.Client) http.Handler {
	s := service{clawd}
	limited := client.Middleware(clawd, client.MiddlewareOptions{Key: customerOf, Tokens: countOf, Headers: true, Reserve: true})
	routes := http.NewServeMux()
	routes.Handle("POST /customers/{id}/primes", limited(http.HandlerFunc(s.primes)))
	routes.HandleFunc("GET /customers/{id}/usage", s.usage)
	routes.HandleFunc("GET /readyz", func(http.ResponseWriter, *http.Request) {})
	return routes
}

// customerOf trusts the path. A real service takes the ID from the customer's credential.
func customerOf(r *http.Request) string { return "customer:" + r.PathValue("id") }

// countOf returns how many numbers a request gets. The middleware reserves a token for each.
func countOf(r *http.Request) int64 {
	count, _ := strconv.ParseInt(r.FormValue("count"), 10, 64) // Without a number, the least applies.
	return min(max(count, 1), maxCount)
}

func (s service) primes(w http.ResponseWriter, r *http.Request) {
	found := firstPrimes(int(countOf(r)))
	usage := client.HoldUsage{Model: "primes", Usage: rating.Usage{OutputTokens: uint64(len(found))}}
	s.clawd.Usage.Bill(r.Context(), customerOf(r), usage)
	respond(w, found)
}

func firstPrimes(count int) (found []int64) {
	for n := int64(2); len(found) < count; n++ {
		if big.NewInt(n).ProbablyPrime(0) {
			found = append(found, n)
		}
	}
	return found
}

// usage has no limit, so that a customer can see why calls are denied.
func (s service) usage(w http.ResponseWriter, r *http.Request) {
	agent, errAgent := s.clawd.Agents.Get(r.Context(), customerOf(r))
	bill, errBill := s.clawd.Usage.Statement(r.Context(), customerOf(r), client.StatementOptions{})
	if err := errors.Join(errAgent, errBill); err != nil {
		fail(w, r, err)
		return
	}
	left := make(map[string]string)
	for _, limit := range agent.Limits {
		if !limit.Shadow {
			left[limit.Name] = limit.Remaining.String()
		}
	}
	respond(w, map[string]any{"plan": agent.Policy.Name, "left": left, "bill": bill.Total})
}

func respond(w http.ResponseWriter, body any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(body) // The customer may have disconnected.
}

func fail(w http.ResponseWriter, r *http.Request, err error) {
	slog.ErrorContext(r.Context(), "a call of clawd failed", "error", err)
	http.Error(w, "Please try again later.", http.StatusServiceUnavailable)
}
