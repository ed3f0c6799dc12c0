package credentials

import (
	"context"
	"errors"
	"time"

	"github.com/openclaw/clawd/internal/net/listener"
	"github.com/openclaw/clawd/internal/platform/task"
)

// certInterval is the time between two reloads.
const certInterval = 30 * time.Second

// Reload reads the files again. After an error, their previous content stays in use.
func (f *Files) Reload() error {
	var errs []error
	for listener, c := range map[string]*listener.Certificates{"http": f.Public, "peer": f.Peer} {
		if c == nil {
			continue
		}
		changed, err := c.Reload()
		if changed {
			f.Log.Info("the certificate was read again", "listener", listener, "valid_until", c.Ends().UTC().Format(time.RFC3339))
		}
		errs = append(errs, err)
	}
	f.CheckExpiry()
	return errors.Join(append(errs, f.loadAdminKeys())...)
}

// Watch reloads the files, and warns daily of a certificate that expires soon.
func (f *Files) Watch(ctx context.Context) error {
	warned := f.Now() // the start has logged it
	return task.Every(ctx, certInterval, func() {
		if now := f.Now(); now.Sub(warned) >= 24*time.Hour {
			warned = now
			if note := f.CheckExpiry(); note != "" {
				f.Log.Warn(note + "; the node reloads the file while it runs")
			}
		}
		if err := f.Reload(); err != nil {
			f.Log.Error("cannot reload a file; the previous content stays in use", "error", err)
		}
	})
}
