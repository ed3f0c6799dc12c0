package storage

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// smallArchive returns the archive of a store that has only its identity.
func smallArchive(t testing.TB) ([]byte, BackupManifest) {
	t.Helper()
	dir := t.TempDir()
	s, err := OpenPebble(filepath.Join(dir, "store"), Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.InitSelf(Self{Node: 8, Cluster: "main", CreatedMS: 1}); err != nil {
		t.Fatal(err)
	}
	m, err := s.BackupAt(filepath.Join(dir, "backup"), time.Unix(1_800_000_000, 0))
	var archive bytes.Buffer
	if err := errors.Join(err, s.Close(), WriteArchive(filepath.Join(dir, "backup"), &archive)); err != nil {
		t.Fatal(err)
	}
	return archive.Bytes(), m
}

func TestAnArchiveRestoresTheStore(t *testing.T) {
	dir := t.TempDir()
	s, err := OpenPebble(filepath.Join(dir, "store"), smallOptions(vfs.Default))
	if err != nil {
		t.Fatal(err)
	}
	w := newWorkload(t, 20)
	for range 60 {
		if err := w.step(t, s); err != nil {
			t.Fatal(err)
		}
	}
	written, err := s.Backup(filepath.Join(dir, "backup"))
	var archive bytes.Buffer
	if err := errors.Join(err, WriteArchive(filepath.Join(dir, "backup"), &archive)); err != nil {
		t.Fatal(err)
	}
	want := dump(t, s.engine)
	mustClose(t, s)
	read, err := RestoreArchive(&archive, filepath.Join(dir, "restored"), nil)
	if err != nil || !reflect.DeepEqual(read, written) || read.Created.IsZero() {
		t.Fatalf("manifest %+v, %v; want %+v", read, err, written)
	}
	if s, err = OpenPebble(filepath.Join(dir, "restored"), smallOptions(vfs.Default)); err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, s)
	if !reflect.DeepEqual(dump(t, s.engine), want) {
		t.Error("the restored store differs")
	}
}

func TestEveryTruncationOfAnArchiveIsRefused(t *testing.T) {
	archive, _ := smallArchive(t)
	for n := range len(archive) {
		if _, err := CheckArchive(bytes.NewReader(archive[:n])); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("%d of %d bytes: %v", n, len(archive), err)
		}
	}
	dir := t.TempDir()
	if _, err := RestoreArchive(bytes.NewReader(archive[:len(archive)-1]), filepath.Join(dir, "store"), nil); !errors.Is(err, ErrCorrupt) {
		t.Error(err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// These archives are valid for tar and gzip.
func TestAnArchiveMustMatchItsManifest(t *testing.T) {
	archive, m := smallArchive(t)
	last := "data/" + m.Files[len(m.Files)-1].Name
	for name, edit := range map[string]func(h *tar.Header) (keep bool){
		"a missing file": func(*tar.Header) bool { return false },
		"a changed file": func(h *tar.Header) bool { h.Size++; return true },
		"another name":   func(h *tar.Header) bool { h.Name = "data/../x"; return true },
	} {
		zipped, err := gzip.NewReader(bytes.NewReader(archive))
		if err != nil {
			t.Fatal(err)
		}
		var edited bytes.Buffer
		z := gzip.NewWriter(&edited)
		r, w := tar.NewReader(zipped), tar.NewWriter(z)
		for h, err := r.Next(); err == nil; h, err = r.Next() {
			content, err := io.ReadAll(r)
			if h.Name == last && !edit(h) {
				continue
			}
			err = errors.Join(err, w.WriteHeader(h))
			if _, failed := w.Write(append(content, 0)[:h.Size]); err != nil || failed != nil {
				t.Fatal(err, failed)
			}
		}
		if err := errors.Join(w.Close(), z.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := CheckArchive(&edited); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// An archive that is accepted has the manifest that was written.
func FuzzCheckArchive(f *testing.F) {
	archive, _ := smallArchive(f)
	f.Add(archive)
	f.Add(archive[:len(archive)/2])
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := CheckArchive(bytes.NewReader(b)); err == nil && (m.Cluster != "main" || len(m.Files) == 0) {
			t.Errorf("accepted %+v", m)
		}
	})
}
