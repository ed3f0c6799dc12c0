package main

import (
	"io"
	"net/http"
	"os"
	"sync"
	"syscall"

	"github.com/gorilla/mux"
)

// journal is a file with group commit: concurrent writers share an fsync.
type journal struct {
	file    *os.File
	mu      sync.Mutex // guards the end of the file
	written int64

	syncing sync.Mutex // held during an fsync
	synced  int64      // the part of written that is on disk
}

// append returns when b is on disk.
func (j *journal) append(b []byte) error {
	j.mu.Lock()
	n, err := j.file.Write(b)
	j.written += int64(n)
	mine := j.written
	j.mu.Unlock()
	if err != nil {
		return err
	}
	j.syncing.Lock()
	defer j.syncing.Unlock()
	if j.synced >= mine {
		return nil // another writer has synced meanwhile
	}
	j.mu.Lock()
	upto := j.written
	j.mu.Unlock()
	if err := syscall.Fdatasync(int(j.file.Fd())); err != nil {
		return err
	}
	j.synced = upto
	return nil
}

// synced writes a usage report to disk and responds. It does nothing else.
func synced(j *journal, answered *counter) http.Handler {
	m := mux.NewRouter()
	m.HandleFunc("/v1/usage", func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err == nil {
			err = j.append(body)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fixed(answered)(w, r)
	}).Methods(http.MethodPost)
	m.HandleFunc("/readyz", ready).Methods(http.MethodGet)
	m.HandleFunc("/answered", count(answered)).Methods(http.MethodGet)
	return m
}
