package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	_ "github.com/lib/pq" // the driver
)

// postgres is a temporary server that listens only on a socket in its own directory.
type postgres struct {
	*sql.DB
	control string // the path of pg_ctl
	dir     string
	owner   *syscall.Credential // nil = the caller
}

// start needs stop, even if it fails.
func (p *postgres) start(ctx context.Context) (err error) {
	if p.dir, err = os.MkdirTemp("", "clawd-postgres-"); err != nil {
		return err
	}
	if err := p.leaveRoot(); err != nil {
		return err
	}
	if err := p.run(ctx, "init", "-o", "--auth=trust --username=bench --no-sync"); err != nil {
		return err
	}
	if err := p.run(ctx, "start", "-l", "log", "-o", "-c listen_addresses= -c max_connections=300 -p 5432 -k "+p.dir); err != nil {
		return err
	}
	if p.DB, err = sql.Open("postgres", "user=bench dbname=postgres sslmode=disable binary_parameters=yes port=5432 host="+p.dir); err != nil {
		return err
	}
	_, err = p.ExecContext(ctx, "CREATE TABLE orders AS SELECT 'customer' || n % 10 AS customer FROM generate_series(1, 100) n")
	return err
}

// leaveRoot gives the server to the user nobody, because PostgreSQL refuses to run as root.
func (p *postgres) leaveRoot() error {
	if os.Getuid() != 0 {
		return nil
	}
	nobody, err := user.Lookup("nobody")
	if err != nil {
		return err
	}
	id, err := strconv.ParseUint(nobody.Uid, 10, 31)
	if err != nil {
		return err
	}
	p.owner = &syscall.Credential{Uid: uint32(id), Gid: uint32(id)}
	return os.Chown(p.dir, int(id), int(id))
}

func (p *postgres) run(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, p.control, append(args, "-D", filepath.Join(p.dir, "data"))...)
	cmd.Dir = p.dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: p.owner}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("pg_ctl %s: %w: %s", args[0], err, out)
	}
	return nil
}

func (p *postgres) stop() (err error) {
	if p.DB != nil {
		err = errors.Join(p.Close(), p.run(context.Background(), "stop", "-m", "immediate"))
	}
	return errors.Join(err, os.RemoveAll(p.dir))
}
