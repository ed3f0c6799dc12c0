package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"
)

const (
	connections = 4
	// backlog bounds the requests that wait for a connection.
	backlog = 256
	// The query sleeps, so that connections are the bottleneck and not the processor.
	query = "SELECT count(*) FROM orders WHERE customer = $1 HAVING pg_sleep($2) IS NOT NULL"
)

// service is an API whose instances share a few connections, as behind PgBouncer. Like a worker of
// gunicorn, it does not notice that a caller has left. An export opens its own connection.
type service struct {
	db      *sql.DB
	free    chan *sql.Conn
	closing chan struct{}
	open    atomic.Int64
	failure atomic.Pointer[error] // of the database, which spoils the measurement
}

func openService(ctx context.Context, db *sql.DB) (*service, error) {
	s := &service{db: db, free: make(chan *sql.Conn, connections), closing: make(chan struct{})}
	for range connections {
		conn, err := db.Conn(ctx)
		if err != nil {
			return nil, errors.Join(err, s.close())
		}
		s.free <- conn
	}
	return s, nil
}

// close must follow the last request.
func (s *service) close() (err error) {
	if failure := s.failure.Load(); failure != nil {
		err = *failure
	}
	for len(s.free) > 0 {
		err = errors.Join(err, (<-s.free).Close())
	}
	return err
}

func customerOf(r *http.Request) string { return r.FormValue("customer") }

func (s *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	open := s.open.Add(1)
	defer s.open.Add(-1)
	work, err := time.ParseDuration(r.FormValue("work"))
	if err != nil || open > backlog {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	ask := s.db.QueryRowContext
	if work != exportWork {
		select {
		case conn := <-s.free:
			defer func() { s.free <- conn }()
			ask = conn.QueryRowContext
		case <-s.closing:
			return
		}
	}
	var orders int
	if err := ask(context.WithoutCancel(r.Context()), query, customerOf(r), work.Seconds()).Scan(&orders); err != nil {
		s.failure.Store(&err)
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	_, _ = fmt.Fprintln(w, orders) // The caller may have gone.
}
