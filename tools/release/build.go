package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

// build has what the commands package and dist share.
type build struct {
	version, ldflags   string
	goCommand, nfpm    string
	binary, out        string
	platforms, formats string

	time  time.Time // of the commit
	stage string    // a temporary directory
}

func pack(command string, args []string) (err error) {
	var b build
	flags := flag.NewFlagSet(command, flag.ContinueOnError)
	flags.StringVar(&b.version, "version", "", "version of the release")
	flags.StringVar(&b.ldflags, "ldflags", "", "flags of the linker")
	flags.StringVar(&b.goCommand, "go", "go", "go command")
	flags.StringVar(&b.nfpm, "nfpm", "nfpm", "nfpm command")
	flags.StringVar(&b.binary, "binary", "", "program to pack instead of building one")
	flags.StringVar(&b.out, "out", "dist", "directory to which the files are added")
	flags.StringVar(&b.platforms, "platforms", "", "platforms such as linux/amd64, with spaces between them (default: all)")
	flags.StringVar(&b.formats, "formats", "deb rpm", "formats of the packages")
	if err := flags.Parse(args); err != nil {
		return err
	}
	b.version = strings.TrimPrefix(b.version, "v")
	chosen, err := choosePlatforms(b.platforms)
	if err != nil {
		return err
	}
	if b.time, err = commitTime(); err != nil {
		return err
	}
	if b.stage, err = os.MkdirTemp("", "clawd-release-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(b.stage)) }()
	help, err := b.help()
	if err := errors.Join(err, os.MkdirAll(b.out, 0o755)); err != nil {
		return err
	}
	write := b.writeDist
	if command == "package" {
		write = b.writePackages
	}
	if err := write(chosen, help); err != nil {
		return err
	}
	return b.writeSums()
}

func commitTime() (time.Time, error) {
	text := os.Getenv("SOURCE_DATE_EPOCH")
	if text == "" {
		out, err := exec.Command("git", "log", "-1", "--format=%ct").Output()
		if err != nil {
			return time.Time{}, fmt.Errorf("git log: %w: outside of a clone, set SOURCE_DATE_EPOCH", err)
		}
		text = strings.TrimSpace(string(out))
	}
	seconds, err := strconv.ParseInt(text, 10, 64)
	return time.Unix(seconds, 0).UTC(), err
}

// run returns the output of a command that has further variables.
func (b *build) run(env []string, args ...string) ([]byte, error) {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = slices.Concat(os.Environ(), env, []string{fmt.Sprint("SOURCE_DATE_EPOCH=", b.time.Unix())})
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return out, nil
}

// compile returns the path of clawd for a system and an architecture.
func (b *build) compile(system, architecture string) (string, error) {
	if b.binary != "" {
		return filepath.Abs(b.binary)
	}
	path := filepath.Join(b.stage, "clawd-"+system+"-"+architecture)
	env := []string{"CGO_ENABLED=0", "GOOS=" + system, "GOARCH=" + architecture}
	_, err := b.run(env, b.goCommand, "build", "-trimpath", "-buildvcs=auto", "-ldflags", b.ldflags, "-o", path, "./cmd/clawd")
	return path, err
}

// help returns the manual pages and the completions, which a clawd for this machine writes.
func (b *build) help() (tree, error) {
	native, err := b.compile(runtime.GOOS, runtime.GOARCH)
	pages := filepath.Join(b.stage, "pages")
	if err := errors.Join(err, os.Mkdir(pages, 0o755)); err != nil {
		return nil, err
	}
	if _, err := b.run(nil, native, "man", pages); err != nil {
		return nil, err
	}
	files := tree{}
	for shell, suffix := range map[string]string{"bash": "bash", "zsh": "zsh", "fish": "fish", "powershell": "ps1"} {
		if files["completions/clawd."+suffix], err = b.run(nil, native, "completion", shell); err != nil {
			return nil, err
		}
	}
	return files, files.read(map[string]string{"man": pages})
}

// fill returns a template with the values in place of ${NAME}.
func fill(path string, values map[string]string) ([]byte, error) {
	text, err := os.ReadFile(path)
	for name, value := range values {
		text = bytes.ReplaceAll(text, []byte("${"+name+"}"), []byte(value))
	}
	return text, err
}

func (b *build) checksum(name string) (string, error) {
	content, err := os.ReadFile(filepath.Join(b.out, name))
	return fmt.Sprintf("%x", sha256.Sum256(content)), err
}

func (b *build) writeSums() error {
	const name = "SHA256SUMS"
	entries, err := os.ReadDir(b.out)
	if err != nil {
		return err
	}
	var sums []byte
	for _, entry := range entries {
		if entry.Name() == name {
			continue
		}
		sum, err := b.checksum(entry.Name())
		if err != nil {
			return err
		}
		sums = fmt.Appendf(sums, "%s  %s\n", sum, entry.Name())
		fmt.Fprintln(os.Stderr, filepath.Join(b.out, entry.Name()))
	}
	return tree{name: sums}.write(b.out)
}
