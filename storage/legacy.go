package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/record"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// migration moves the journal of a release up to 0.4.0 into the store. Those releases kept it only
// in Pebble's write-ahead logs, which Pebble deletes when it opens the directory. So the records
// are first copied to migrationFile, which is deleted when the store has them.
type migration struct {
	fs       vfs.FS
	dir      string
	readOnly bool
	entries  []loggedEntry // consecutive, oldest first
	nextLog  uint64        // entries has what the logs with lower numbers had
}

// migrationFile is a record file of Pebble. Its first record is nextLog, and the others are the entries.
const migrationFile = "journal.migrating"

// loggedEntry is the log-only data of a batch: the number of a journal record, the number of the
// oldest record that is still needed, and the record. The entry that ends a journal has no record.
type loggedEntry []byte

const loggedEntryHeader = 8 + 8

func (e loggedEntry) number() uint64 { return binary.BigEndian.Uint64(e) }
func (e loggedEntry) oldest() uint64 { return binary.BigEndian.Uint64(e[8:]) }
func (e loggedEntry) record() []byte { return e[loggedEntryHeader:] }

// beginMigration secures the journal that the logs of a directory may have. Call it before Pebble opens the directory.
func beginMigration(dir string, o Options) (*migration, error) {
	m := &migration{fs: o.FS, dir: dir, readOnly: o.ReadOnly}
	err := m.load()
	if err == nil {
		err = m.readLogs()
	}
	if err == nil && len(m.entries) > 0 && !o.ReadOnly {
		err = m.save()
	}
	if err == nil {
		return m, nil
	}
	kind := ErrUnreadable
	if record.IsInvalidRecord(errors.Unwrap(err)) {
		kind = ErrCorrupt
	}
	return nil, fmt.Errorf("storage: %s: %w: cannot migrate the journal of an earlier release: %w", dir, kind, err)
}

// complete applies the entries, unless the store has them already, and deletes their copy.
func (m *migration) complete(e *bufferedEngine) error {
	// Logs outlive their journal, because Pebble keeps some for reuse. So only the guard says
	// whether there is a journal. A store without an owner has no guard; it is migrated once.
	_, migrated, err := e.engine.Get([]byte(commitKey), nil)
	if err != nil {
		return err
	}
	if e.guard == loggedJournalSchema || e.self == nil && !migrated && len(m.entries) > 0 {
		if err := m.apply(e); err != nil {
			return err
		}
	}
	if m.readOnly || len(m.entries) == 0 {
		return nil
	}
	return firstError(m.fs.Remove(m.path()), syncDir(m.fs, m.dir))
}

// apply restores the write buffer from the entries, and writes it to the engine in one batch.
func (m *migration) apply(e *bufferedEngine) error {
	if len(m.entries) == 0 {
		return fmt.Errorf("storage: the *.log files with the journal are missing: %w", ErrCorrupt)
	}
	if oldest := m.entries[len(m.entries)-1].oldest(); m.entries[0].number() != oldest {
		return journalError(oldest, errors.New("it is in none of the *.log files"))
	}
	for _, entry := range m.entries {
		if err := e.restore(entry.number(), entry.record()); err != nil {
			return err
		}
	}
	if m.readOnly {
		return nil
	}
	if err := e.drain(); err != nil {
		return err
	}
	return e.Apply(new(Batch), true)
}

func (m *migration) path() string { return m.fs.PathJoin(m.dir, migrationFile) }

// add keeps the entries that the latest one still needs.
func (m *migration) add(data []byte) {
	if len(data) < loggedEntryHeader {
		return
	}
	entry := loggedEntry(bytes.Clone(data))
	if n := len(m.entries); n > 0 && entry.number() != m.entries[n-1].number()+1 {
		m.entries = nil // Pebble has kept an old log for reuse, and has deleted the next one.
	}
	m.entries = append(m.entries, entry)
	for len(m.entries) > 0 && m.entries[0].number() < entry.oldest() {
		m.entries[0] = nil // This frees the record now, because the logs may have many.
		m.entries = m.entries[1:]
	}
}

// load reads the copy that an interrupted migration has left.
func (m *migration) load() error {
	first := true
	err := m.readRecords(m.path(), 0, func(data []byte) {
		if first {
			m.nextLog, _ = binary.Uvarint(data)
		} else {
			m.add(data)
		}
		first = false
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// readLogs reads the logs that are not in the copy, oldest first.
func (m *migration) readLogs() error {
	names, err := m.fs.List(m.dir)
	if err != nil {
		return err
	}
	logs := make(map[uint64]string)
	for _, name := range names {
		if number, ok := logNumber(name); ok && number >= m.nextLog {
			logs[number] = m.fs.PathJoin(m.dir, name)
		}
	}
	for _, number := range slices.Sorted(maps.Keys(logs)) {
		err := m.readRecords(logs[number], number, func(batch []byte) { m.add(logData(batch)) })
		if err != nil && !record.IsInvalidRecord(errors.Unwrap(err)) { // An invalid record ends a log; see checkLogs.
			return err
		}
		// A killed process may have left the log unsynced. The copy must not outlive the rest of its commits.
		if len(m.entries) > 0 && !m.readOnly {
			if err := syncFile(m.fs, logs[number]); err != nil {
				return err
			}
		}
		m.nextLog = number + 1
	}
	return nil
}

// save writes the copy, which appears as a whole or not at all.
func (m *migration) save() error {
	part := m.path() + ".part"
	f, err := m.fs.Create(part, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	w := record.NewWriter(f)
	_, err = w.WriteRecord(binary.AppendUvarint(nil, m.nextLog))
	for i := 0; i < len(m.entries) && err == nil; i++ {
		_, err = w.WriteRecord(m.entries[i])
	}
	if err := firstError(err, w.Close(), f.Sync(), f.Close()); err != nil {
		return errors.Join(err, m.fs.Remove(part))
	}
	return firstError(m.fs.Rename(part, m.path()), syncDir(m.fs, m.dir))
}

// readRecords visits the records of a log, or of another record file with the number 0.
func (m *migration) readRecords(path string, number uint64, visit func([]byte)) (err error) {
	f, err := m.fs.Open(path, vfs.SequentialReadsOption)
	if err != nil {
		return err
	}
	defer func() { err = firstError(err, f.Close()) }()
	var data bytes.Buffer
	for records := newRecordReader(record.NewReader, f, number); ; {
		data.Reset()
		r, err := records.Next()
		if err == nil {
			_, err = io.Copy(&data, r)
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		visit(data.Bytes())
	}
}

// newRecordReader creates a reader of log records. It is generic because Pebble does not export
// the type of a log number.
func newRecordReader[N ~uint64](open func(io.Reader, N) *record.Reader, r io.Reader, number uint64) *record.Reader {
	return open(r, N(number))
}

// logData returns the log-only data at the beginning of a batch, or nil.
func logData(batch []byte) []byte {
	const at = batchrepr.HeaderLen
	if len(batch) <= at || batch[at] != byte(pebble.InternalKeyKindLogData) {
		return nil
	}
	data, _, _ := readBytes(batch, at+1)
	return data
}
