package rawstore

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// Each calls fn with every record of a store that no process has open. fn must not keep the bytes.
func Each(dir string, fn func(key, value []byte)) error {
	db, err := pebble.Open(dir, &pebble.Options{ReadOnly: true, Logger: quiet{}})
	if err != nil {
		return err
	}
	records, err := db.NewIter(nil)
	if err != nil {
		return errors.Join(err, db.Close())
	}
	for records.First(); records.Valid(); records.Next() {
		fn(records.Key(), records.Value())
	}
	return errors.Join(records.Close(), db.Close())
}

type quiet struct{}

func (quiet) Infof(string, ...any)                {}
func (quiet) Errorf(string, ...any)               {}
func (quiet) Fatalf(format string, values ...any) { panic(fmt.Sprintf(format, values...)) }
