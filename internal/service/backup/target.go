package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/internal/platform/s3"

	"github.com/openclaw/clawd/internal/platform/atomicfile"
	"github.com/openclaw/clawd/storage"
)

// Archive is a backup in a target.
type Archive struct {
	Location string    `json:"location"` // a path or an s3:// URL
	Cluster  string    `json:"cluster"`
	Created  time.Time `json:"created"`
	Bytes    int64     `json:"bytes"`
}

const (
	timeLayout = "20060102T150405Z"
	extension  = ".tar.gz"
	scheme     = "s3://"
)

// Name is the name of an archive in its target.
func Name(cluster string, created time.Time) string {
	return cluster + "-" + created.UTC().Format(timeLayout) + extension
}

var (
	archiveName = regexp.MustCompile(`^(.+)-(\d{8}T\d{6}Z)\.tar\.gz$`)
	bucketName  = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$`)
)

// IsS3 reports whether a location is an s3:// URL.
func IsS3(location string) bool { return strings.HasPrefix(location, scheme) }

// IsArchive reports whether a location names one archive instead of a target.
func IsArchive(location string) bool { return strings.HasSuffix(location, extension) }

// parseS3 splits a URL into the bucket and the key, without slashes at its end.
func parseS3(location string) (bucket, key string, err error) {
	bucket, key, _ = strings.Cut(strings.TrimPrefix(location, scheme), "/")
	key = strings.TrimRight(key, "/")
	if !bucketName.MatchString(bucket) || key != "" && !fs.ValidPath(key) || key == "." {
		return "", "", fmt.Errorf("%q is not a location in S3: want s3://BUCKET/PREFIX", location)
	}
	return bucket, key, nil
}

// Target is a directory, or a prefix in a bucket, with archives.
type Target struct {
	location string // with a slash at its end
	bucket   *s3.Bucket
	prefix   string
}

// OpenTarget returns the target at a path or an s3:// URL. It does not check that the target exists.
func OpenTarget(ctx context.Context, location string) (*Target, error) {
	t := &Target{location: strings.TrimRight(location, "/") + "/"}
	if !IsS3(location) {
		return t, nil
	}
	bucket, key, err := parseS3(location)
	if err != nil {
		return nil, err
	}
	t.prefix = strings.TrimPrefix(key+"/", "/")
	t.bucket, err = s3.Open(ctx, bucket)
	return t, err
}

// List returns the archives of all clusters, the newest first. It ignores other files.
func (t *Target) List(ctx context.Context) ([]Archive, error) {
	var list []Archive
	add := func(name string, size int64) {
		if m := archiveName.FindStringSubmatch(name); m != nil {
			if created, err := time.Parse(timeLayout, m[2]); err == nil {
				list = append(list, Archive{Location: t.location + name, Cluster: m[1], Created: created, Bytes: size})
			}
		}
	}
	var err error
	if t.bucket != nil {
		err = t.bucket.List(ctx, t.prefix, func(o s3.Object) { add(strings.TrimPrefix(o.Key, t.prefix), o.Size) })
	} else {
		err = listDir(t.location, add)
	}
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", t.location, err)
	}
	slices.SortFunc(list, func(a, b Archive) int { return cmp.Or(b.Created.Compare(a.Created), cmp.Compare(a.Cluster, b.Cluster)) })
	return list, nil
}

func listDir(dir string, add func(name string, size int64)) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() { // else another node has just deleted it
			add(e.Name(), info.Size())
		}
	}
	return err
}

// Put stores what write writes under a name, and returns the location.
func (t *Target) Put(ctx context.Context, name string, write func(io.Writer) error) (location string, err error) {
	location = t.location + name
	if t.bucket != nil {
		err = t.bucket.Put(ctx, t.prefix+name, write)
	} else if err = os.MkdirAll(t.location, 0o700); err == nil {
		t.removeAbandoned()
		err = WriteFile(location, write)
	}
	if err != nil {
		return "", fmt.Errorf("write %s: %w", location, err)
	}
	return location, nil
}

// removeAbandoned deletes the incomplete archives of processes that were killed. A failure is harmless: nothing restores them.
func (t *Target) removeAbandoned() {
	_ = listDir(t.location, func(name string, _ int64) {
		if !strings.Contains(name, extension+".") || !strings.HasSuffix(name, atomicfile.DraftSuffix) {
			return
		}
		if info, err := os.Stat(t.location + name); err == nil && time.Since(info.ModTime()) > time.Hour {
			_ = os.Remove(t.location + name)
		}
	})
}

// WriteFile stores what write writes in a file that only its owner can read. The file appears complete and durable, or
// not at all.
func WriteFile(name string, write func(io.Writer) error) error {
	if info, err := os.Lstat(name); err == nil && !info.Mode().IsRegular() { // the rename would replace a device or a link
		return fmt.Errorf("%s is not a regular file: choose another name", name)
	}
	if err := atomicfile.Stream(name, 0o600, write); err != nil {
		return err
	}
	return storage.SyncDir(filepath.Dir(name))
}

// Delete deletes an archive of the target's listing, if it still exists.
func (t *Target) Delete(ctx context.Context, a Archive) (err error) {
	if t.bucket != nil {
		err = t.bucket.Delete(ctx, t.prefix+path.Base(a.Location))
	} else {
		err = os.Remove(a.Location)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("delete %s: %w", a.Location, err)
	}
	return nil
}

// Newest returns the location of the newest archive in a target, whose archives must be of one cluster.
func Newest(ctx context.Context, location string) (string, error) {
	t, err := OpenTarget(ctx, location)
	if err != nil {
		return "", err
	}
	list, err := t.List(ctx)
	if err != nil {
		return "", err
	}
	if len(list) == 0 {
		return "", fmt.Errorf("%s has no backup", location)
	}
	if slices.ContainsFunc(list, func(a Archive) bool { return a.Cluster != list[0].Cluster }) {
		return "", fmt.Errorf("%s has backups of several clusters: choose one with clawd backup --list", location)
	}
	return list[0].Location, nil
}

// Open returns the content of the archive at a path or an s3:// URL. The caller closes it.
func Open(ctx context.Context, location string) (io.ReadCloser, error) {
	if !IsS3(location) {
		return os.Open(location)
	}
	name, key, err := parseS3(location)
	if err != nil {
		return nil, err
	}
	bucket, err := s3.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	return bucket.Get(ctx, key)
}

// Mark creates a small file at a path or an s3:// URL unless it exists, and reports whether it did. Two calls at the same moment may both
// create it.
func Mark(ctx context.Context, location, text string) (created bool, err error) {
	content, err := Open(ctx, location)
	refusal, isS3 := errors.AsType[*s3.Error](err)
	switch {
	case err == nil:
		return false, content.Close()
	case errors.Is(err, fs.ErrNotExist):
	case isS3 && (refusal.Code == "NoSuchKey" || refusal.Code == "AccessDenied"): // only those who may list learn that a key is missing
	default:
		return false, fmt.Errorf("read %s: %w", location, err)
	}
	at := strings.LastIndex(location, "/") + 1
	t, err := OpenTarget(ctx, location[:at])
	if err != nil {
		return false, err
	}
	_, err = t.Put(ctx, location[at:], func(w io.Writer) error {
		_, err := io.WriteString(w, text)
		return err
	})
	if err != nil {
		return false, err
	}
	if content, err = Open(ctx, location); err != nil { // the next call would not see the file either
		return false, fmt.Errorf("read %s: %w", location, err)
	}
	return true, content.Close()
}

// Unmark deletes the file that Mark has created. It fails if there is none.
func Unmark(ctx context.Context, location string) error {
	content, err := Open(ctx, location) // S3 would also report the deletion of a missing file as a success
	if err != nil {
		return fmt.Errorf("read %s: %w", location, err)
	}
	if err := content.Close(); err != nil {
		return err
	}
	t, err := OpenTarget(ctx, location[:strings.LastIndex(location, "/")+1])
	if err != nil {
		return err
	}
	return t.Delete(ctx, Archive{Location: location})
}
