package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/flate"
	"compress/gzip"
	"errors"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// tree has the contents of files by their paths, with slashes.
type tree map[string][]byte

func (t tree) names() []string { return slices.Sorted(maps.Keys(t)) }

// modeOf does not depend on the umask of the machine.
func modeOf(name string) fs.FileMode {
	if slices.Contains([]string{"clawd", "clawd.exe", "clawd.js"}, filepath.Base(name)) {
		return 0o755
	}
	return 0o644
}

// read adds files and directories. sources has their paths on disk by their names in the tree.
func (t tree) read(sources map[string]string) error {
	for name, source := range sources {
		err := filepath.WalkDir(source, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && !entry.IsDir() && entry.Name() != ".DS_Store" {
				t[name+filepath.ToSlash(strings.TrimPrefix(path, source))], err = os.ReadFile(path)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (t tree) write(dir string) error {
	for name, content := range t {
		path := filepath.Join(dir, name)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o600), os.Chmod(path, modeOf(name)))
		for parent := filepath.Dir(name); parent != "."; parent = filepath.Dir(parent) {
			err = errors.Join(err, os.Chmod(filepath.Join(dir, parent), 0o755))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// tarGz returns an archive in which each name has a prefix.
func (t tree) tarGz(prefix string, modified time.Time) ([]byte, error) {
	var out bytes.Buffer
	archive := tar.NewWriter(&out)
	for _, name := range t.names() {
		err := archive.WriteHeader(&tar.Header{Name: prefix + name, Size: int64(len(t[name])), Mode: int64(modeOf(name)), ModTime: modified})
		if err == nil {
			_, err = archive.Write(t[name])
		}
		if err != nil {
			return nil, err
		}
	}
	err := archive.Close()
	return compress(out.Bytes(), gzip.DefaultCompression), err
}

// zip is like tarGz.
func (t tree) zip(prefix string, modified time.Time) ([]byte, error) {
	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	for _, name := range t.names() {
		header := &zip.FileHeader{Name: prefix + name, Method: zip.Deflate}
		header.SetModTime(modified) //nolint:staticcheck // CreateRaw ignores the field Modified.
		header.SetMode(modeOf(name))
		// With the sizes in its header, a file needs no data descriptor, as in the wheels of Python's tools.
		var packed bytes.Buffer
		deflate, _ := flate.NewWriter(&packed, flate.DefaultCompression) // The level is valid.
		_, _ = deflate.Write(t[name])                                    // A buffer accepts everything.
		_ = deflate.Close()
		header.ReaderVersion = 20
		header.CreatorVersion |= header.ReaderVersion
		header.CRC32 = crc32.ChecksumIEEE(t[name])
		header.CompressedSize64 = uint64(packed.Len())
		header.UncompressedSize64 = uint64(len(t[name]))
		file, err := archive.CreateRaw(header)
		if err == nil {
			_, err = packed.WriteTo(file)
		}
		if err != nil {
			return nil, err
		}
	}
	err := archive.Close()
	return out.Bytes(), err
}

func compress(content []byte, level int) []byte {
	var out bytes.Buffer
	w, _ := gzip.NewWriterLevel(&out, level) // The callers pass constants.
	_, _ = w.Write(content)                  // A buffer accepts everything.
	_ = w.Close()
	return out.Bytes()
}
