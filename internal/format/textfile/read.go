package textfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
)

// MaxValue is the maximum size of a file with a value: a few keys.
const MaxValue = 64 << 10

// Read reads a file of at most the given size. It checks the size before it reads, and stops at the
// limit if the file has no size, as a pipe. Each error begins with the path.
func Read(path string, most int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, plain(path, err)
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return nil, plain(path, err)
	}
	if info.IsDir() {
		return nil, fmt.Errorf("%s is a directory", path)
	}
	if info.Size() > most {
		return nil, tooLarge(path, most)
	}
	return ReadFrom(f, path, most)
}

// ReadFrom is Read for an open file, which errors call name.
func ReadFrom(r io.Reader, name string, most int64) ([]byte, error) {
	content, err := io.ReadAll(io.LimitReader(r, most+1))
	if err != nil {
		return nil, plain(name, err)
	}
	if int64(len(content)) > most {
		return nil, tooLarge(name, most)
	}
	return content, nil
}

func tooLarge(name string, most int64) error {
	return fmt.Errorf("%s is larger than %d bytes: is it the right file?", name, most)
}

// plain removes the name of the system call from an error: "<path>: no such file or directory".
func plain(name string, err error) error {
	var pe *fs.PathError
	if errors.As(err, &pe) {
		err = pe.Err
	}
	return fmt.Errorf("%s: %w", name, err)
}

// ReadValue reads a file with a single value, see Value.
func ReadValue(path string) (string, error) {
	content, err := Read(path, MaxValue)
	if err != nil {
		return "", err
	}
	value, err := Value(content)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return value, nil
}

// ReadSecret is ReadValue for a secret that may consist of random bytes. They are used as they are,
// except for white space at their ends.
func ReadSecret(path string) ([]byte, error) {
	content, err := Read(path, MaxValue)
	if err != nil {
		return nil, err
	}
	if value, err := Value(content); err == nil {
		return []byte(value), nil
	}
	return []byte(strings.TrimSpace(string(content))), nil
}

// Getenv returns an environment variable without white space and quotes around it. Docker and systemd
// keep the quotes of an environment file.
func Getenv(name string) string { return Unquoted(os.Getenv(name)) }
