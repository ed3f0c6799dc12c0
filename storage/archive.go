package storage

import (
	"archive/tar"
	"bufio"
	"compress/flate"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// An archive is the directory of a backup as a tar file with gzip, so `tar xzf` makes a directory that every version
// restores. The checksum of the manifest and the manifest come first, then the files in the order of the manifest. A
// reader can therefore verify each file as it arrives, and knows whether one is missing.

// WriteArchive writes the backup in dir to w as an archive.
func WriteArchive(dir string, w io.Writer) error {
	m, err := readManifest(vfs.Default, dir)
	if err != nil {
		return err
	}
	buffered := bufio.NewWriterSize(w, 64<<10)
	zipped, err := gzip.NewWriterLevel(buffered, gzip.BestSpeed) // most bytes are tables, which are compressed already
	if err != nil {
		return err
	}
	names := []string{backupSum, backupManifest}
	for _, f := range m.Files {
		names = append(names, path.Join(backupData, f.Name))
	}
	archive := tar.NewWriter(zipped)
	for _, name := range names {
		if err := addFile(archive, dir, name, m.Created); err != nil {
			return err
		}
	}
	if err := archive.Close(); err != nil {
		return err
	}
	if err := zipped.Close(); err != nil {
		return err
	}
	return buffered.Flush()
}

func addFile(archive *tar.Writer, dir, name string, created time.Time) (err error) {
	f, err := os.Open(filepath.Join(dir, filepath.FromSlash(name)))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if err := archive.WriteHeader(&tar.Header{Name: name, Size: info.Size(), Mode: privateFile, ModTime: created}); err != nil {
		return err
	}
	_, err = io.Copy(archive, f)
	return err
}

// CheckArchive reads an archive to its end, and returns its manifest if it is complete and intact.
func CheckArchive(r io.Reader) (BackupManifest, error) {
	return readArchive(r, func(_ string, content io.Reader) (BackupFile, error) { return copyAndHash(content, io.Discard) }, nil)
}

// RestoreArchive is Restore for an archive.
func RestoreArchive(r io.Reader, dataDir string, progress func(done float64)) (m BackupManifest, err error) {
	fsys := vfs.Default
	err = fillWhole(fsys, dataDir, func(part string) error {
		m, err = readArchive(r, func(name string, content io.Reader) (BackupFile, error) {
			return createFrom(fsys, fsys.PathJoin(part, name), content)
		}, progress)
		return err
	})
	return m, err
}

// readArchive passes the files of an archive to keep, which returns the size and checksum of what it read.
func readArchive(
	r io.Reader, keep func(name string, content io.Reader) (BackupFile, error), progress func(float64),
) (BackupManifest, error) {
	m, err := readEntries(r, keep, progress)
	var damaged flate.CorruptInputError
	switch {
	case err == nil:
		return m, nil
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		err = fmt.Errorf("the backup is truncated: copy or write it again: %w", ErrCorrupt)
	case errors.Is(err, gzip.ErrHeader), errors.Is(err, tar.ErrHeader), errors.Is(err, gzip.ErrChecksum), errors.As(err, &damaged):
		err = fmt.Errorf("the backup is damaged, or is no archive of clawd backup (%w): %w", err, ErrCorrupt)
	}
	return BackupManifest{}, err
}

func readEntries(r io.Reader, keep func(string, io.Reader) (BackupFile, error), progress func(float64)) (m BackupManifest, err error) {
	zipped, err := gzip.NewReader(r)
	if err != nil {
		return m, err
	}
	archive := tar.NewReader(zipped)
	var head [2][]byte
	for i, name := range []string{backupSum, backupManifest} {
		if err := nextEntry(archive, name, maxManifest); err != nil {
			return m, err
		}
		if head[i], err = io.ReadAll(archive); err != nil {
			return m, err
		}
	}
	if m, err = parseManifest(vfs.Default, head[1], head[0]); err != nil {
		return m, err
	}
	err = m.verifyFiles(progress, func(want BackupFile) (BackupFile, error) {
		if err := nextEntry(archive, path.Join(backupData, want.Name), want.Bytes); err != nil {
			return BackupFile{}, err
		}
		return keep(want.Name, archive)
	})
	if err != nil {
		return m, err
	}
	// The rest is the end marker of tar. Reading it makes gzip verify its own checksum.
	const endMarker = 1 << 20
	n, err := io.Copy(io.Discard, io.LimitReader(zipped, endMarker))
	if n == endMarker {
		return m, fmt.Errorf("the archive has data after its last file: %w", ErrCorrupt)
	}
	return m, err
}

// nextEntry moves to the next file of an archive, which must have the given name and at most the given size.
func nextEntry(archive *tar.Reader, name string, maxBytes int64) error {
	h, err := archive.Next()
	if err != nil {
		return err
	}
	if h.Name != name || h.Typeflag != tar.TypeReg || h.Size > maxBytes {
		return fmt.Errorf("the archive has %.100q (%d bytes) instead of %s; if clawd backup did not write it, "+
			"unpack it and restore the directory: %w", h.Name, h.Size, name, ErrCorrupt)
	}
	return nil
}
