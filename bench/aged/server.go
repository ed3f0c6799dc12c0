package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

const nodeName = "aged"

// server is a node in a process of its own.
type server struct {
	*process.Process
	url, dir string
	client   *client.Client
}

// start runs clawd on a copy of a store, with the defaults that it has on a t3.medium.
func (b *bench) start(ctx context.Context, from store, flags ...string) (_ *server, err error) {
	addrs, err := cluster.OnLoopback(nodeName)
	if err != nil {
		return nil, err
	}
	s := &server{url: "http://" + addrs.HTTP}
	if s.client, err = client.New(s.url, client.Options{MaxRetries: -1, Timeout: time.Minute}); err != nil {
		return nil, err
	}
	if s.dir, err = os.MkdirTemp("", "clawd-aged-"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			s.close()
		}
	}()
	data := filepath.Join(s.dir, "data")
	if err := os.CopyFS(data, os.DirFS(from.dir)); err != nil {
		return nil, err
	}
	const besideHeap = 512 << 20 // see package memlimit
	env := []string{fmt.Sprint("GOMEMLIMIT=", t3Medium-besideHeap)}
	argv := addrs.Argv([]string{b.clawd}, data, flags...)
	if s.Process, err = process.Start(process.Command{Argv: argv, Env: env, Log: filepath.Join(s.dir, "log")}); err != nil {
		return nil, err
	}
	return s, s.WaitReady(ctx, s.url)
}

// close ends the node and deletes its data, whose state no longer matters.
func (s *server) close() {
	if s.Process != nil {
		_ = s.Kill()
	}
	_ = os.RemoveAll(s.dir)
}

// cpuOf returns the CPU time of all threads of a process so far.
func cpuOf(pid int) (sum time.Duration, err error) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid)) // the pattern is valid
	for _, path := range threads {
		var used time.Duration
		text, err := os.ReadFile(path)
		if err == nil {
			_, err = fmt.Sscan(string(text), &used)
		}
		if err != nil {
			return 0, err
		}
		sum += used
	}
	if sum == 0 {
		return 0, errors.New("the node has ended, or this system is not Linux")
	}
	return sum, nil
}

// cpuDuring returns the CPU time of a process during some work.
func cpuDuring(pid int, work func() error) (time.Duration, error) {
	before, err := cpuOf(pid)
	if err == nil {
		err = work()
	}
	after, ended := cpuOf(pid)
	return after - before, errors.Join(err, ended)
}

// peakMemory returns the most bytes that the node has had resident.
func (s *server) peakMemory() (bytes int64, err error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.PID()))
	if err == nil {
		_, rest, _ := strings.Cut(string(status), "VmHWM:")
		_, err = fmt.Sscan(rest, &bytes)
	}
	return bytes << 10, err
}
