package discovery

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/openclaw/clawd/internal/format/textfile"
)

const (
	fileEvery    = 2 * time.Second
	maxFileBytes = 1 << 20
)

// file is an address a line; '#' begins a comment. It is read again when its
// size or time changed; a file that is not there yet is an empty one.
type file struct {
	path  string
	stamp stamp
	list  []string
	err   error
}

type stamp struct {
	size int64
	time time.Time
}

func newFile(item string) (Source, error) {
	path := strings.TrimPrefix(item, kindFile)
	if path == "" {
		return nil, fmt.Errorf("join %q: want file:path", item)
	}
	return &file{path: path}, nil
}

func (f *file) Every() time.Duration { return fileEvery }
func (f *file) String() string       { return kindFile + f.path }

func (f *file) Addresses(context.Context) ([]string, error) {
	info, err := os.Stat(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		f.stamp = stamp{}
		f.list = nil
		f.err = nil
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("join file: %w", err)
	}
	if now := (stamp{info.Size(), info.ModTime()}); now != f.stamp {
		f.stamp = now
		f.list, f.err = f.read()
	}
	return f.list, f.err
}

func (f *file) read() ([]string, error) {
	content, err := textfile.Read(f.path, maxFileBytes)
	if err != nil {
		return nil, fmt.Errorf("join file: %w", err)
	}
	return parseLines(f.path, content)
}

// CheckFiles reports everything that is wrong with the files in a list for Parse. A missing file is
// valid: it may be written later.
func CheckFiles(list []string) error {
	sources, _ := Parse(list, Environment{}) // the caller reports errors of the list
	var errs []error
	for _, s := range sources {
		if f, ok := s.(*file); ok {
			_, err := f.Addresses(context.Background())
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// parseLines returns the valid addresses: one invalid line does not hide the others.
func parseLines(path string, content []byte) (list []string, err error) {
	text, err := textfile.Decode(content)
	if err != nil {
		return nil, fmt.Errorf("join file %s: %w", path, err)
	}
	var errs []error
	for i, line := range strings.Split(string(text), "\n") {
		line, _, _ = strings.Cut(line, "#")
		if line = textfile.Unquoted(line); line == "" {
			continue
		}
		a, err := address(line, DefaultPort)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s:%d: %w", path, i+1, err))
			continue
		}
		if list = append(list, a); len(list) == maxAddresses {
			break
		}
	}
	return list, errors.Join(errs...)
}
