package webhook

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/openclaw/clawd/internal/format/textfile"
)

// outbox is the directory with the undelivered events. The name of a file is the ID, and its content the request body.
type outbox string

const maxEventBytes = 64 << 10

func (o outbox) path(id string) string { return filepath.Join(string(o), id) }

func (o outbox) write(d *delivery) error {
	if err := os.MkdirAll(string(o), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(o.path(d.id), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(d.body)
	return errors.Join(err, f.Sync(), f.Close())
}

func (o outbox) remove(id string) error {
	if err := os.Remove(o.path(id)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// load returns the events that it can read, and the errors of all others.
func (o outbox) load() ([]*delivery, error) {
	entries, err := os.ReadDir(string(o))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var list []*delivery
	errs := []error{err}
	for _, entry := range entries {
		if d, err := o.read(entry.Name()); err != nil {
			errs = append(errs, err)
		} else {
			list = append(list, d)
		}
	}
	return list, errors.Join(errs...)
}

// read removes a file that a crash has truncated.
func (o outbox) read(id string) (*delivery, error) {
	body, err := textfile.Read(o.path(id), maxEventBytes)
	if err != nil {
		return nil, err
	}
	var event struct {
		Timestamp time.Time
		Tenant    string
	}
	if err := json.Unmarshal(body, &event); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", o.path(id), err), o.remove(id))
	}
	return &delivery{id: id, tenant: event.Tenant, body: body, created: event.Timestamp, due: event.Timestamp}, nil
}
