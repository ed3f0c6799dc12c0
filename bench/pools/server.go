package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

// The servers.
const (
	llamaCPP = "llama.cpp"
	ollama   = "Ollama"
)

// slotContext is the context of one slot, in tokens.
const slotContext = 2560

// Each server gets a fixed part of a processor, so that several can run side by side at equal speeds.
const cpuQuotaMicros, cpuPeriodMicros = 1500, 10_000

// server is a real model server with the generated model.
type server struct {
	kind, program, dir, addr string
	long, embeds             bool // see setup

	group string // the directory of its control group
	proc  *process.Process
}

// limitCPU creates the control group: below that of this process with version 1, and else at the root.
func (s *server) limitCPU() error {
	groups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return err
	}
	parent := "/sys/fs/cgroup"
	files := [][2]string{{"cpu.max", fmt.Sprint(cpuQuotaMicros, cpuPeriodMicros)}, {"cpu.weight", "2000"}}
	for line := range strings.FieldsSeq(string(groups)) {
		if f := strings.SplitN(line, ":", 3); len(f) == 3 && strings.Contains(","+f[1]+",", ",cpu,") {
			parent = filepath.Join(parent, "cpu", f[2])
			files = [][2]string{
				{"cpu.cfs_period_us", fmt.Sprint(cpuPeriodMicros)}, {"cpu.cfs_quota_us", fmt.Sprint(cpuQuotaMicros)}, {"cpu.shares", "20000"},
			}
		}
	}
	if s.group, err = os.MkdirTemp(parent, "clawd-bench-"); err != nil {
		return fmt.Errorf("create a control group, which needs root: %w", err)
	}
	for _, f := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(s.group, f[0]), []byte(f[1]), 0o600))
	}
	return err
}

// start starts the server with a number of slots, and returns after its first answer.
func (s *server) start(ctx context.Context, slots int) (err error) {
	model := filepath.Join(s.dir, modelName+".gguf")
	if err := errors.Join(s.limitCPU(), os.WriteFile(model, generateModel(variant{long: s.long}), 0o600)); err != nil {
		return err
	}
	_, port, _ := net.SplitHostPort(s.addr)
	env := []string{"HOME=" + s.dir, "OLLAMA_HOST=" + s.addr, "OLLAMA_NO_CLOUD=1", "OLLAMA_NUM_PARALLEL=" + strconv.Itoa(slots)}
	argv := append([]string{"sh", "-c", `echo $$ > "$0/cgroup.procs" && exec env -i "$@"`, s.group}, env...)
	if s.kind == ollama {
		argv = append(argv, s.program, "serve")
	} else {
		argv = append(argv, s.program, "-m", model, "--port", port, "-t", "1", "-np", strconv.Itoa(slots), "-c", strconv.Itoa(slots*slotContext))
	}
	if s.proc, err = process.Start(process.Command{Argv: argv, Log: filepath.Join(s.dir, "server.log")}); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if s.kind == ollama {
		err = cluster.Until(ctx, func(ctx context.Context) error { return s.createModel(ctx, modelName, env) })
	}
	if err == nil && s.embeds {
		err = os.WriteFile(filepath.Join(s.dir, embedderName+".gguf"), generateModel(variant{embeds: true}), 0o600)
		err = errors.Join(err, s.createModel(ctx, embedderName, env))
	}
	if err == nil {
		err = cluster.Until(ctx, func(ctx context.Context) error { return ask(ctx, "http://"+s.addr, prompt{words: 5}, func(int) {}).err })
	}
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", s.kind, err, s.proc.Log())
	}
	return nil
}

func (s *server) createModel(ctx context.Context, name string, env []string) error {
	file := filepath.Join(s.dir, "Modelfile")
	text := fmt.Sprintf("FROM ./%s.gguf\nPARAMETER num_thread 1\nPARAMETER repeat_penalty 1\nPARAMETER num_ctx %d\n", name, slotContext)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return err
	}
	create := exec.CommandContext(ctx, s.program, "create", name, "-f", file)
	create.Env = env
	if out, err := create.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// stop kills the server with the processes that it has started, and removes its control group.
func (s *server) stop(ctx context.Context) error {
	if s.group == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), startTimeout)
	defer cancel()
	return cluster.Until(ctx, func(context.Context) error {
		members, _ := os.ReadFile(filepath.Join(s.group, "cgroup.procs")) // Remove reports a missing group
		for field := range strings.FieldsSeq(string(members)) {
			pid, _ := strconv.Atoi(field)
			if p, err := os.FindProcess(pid); err == nil && pid > 0 {
				_ = p.Kill() // it may have ended
			}
		}
		return os.Remove(s.group)
	})
}
