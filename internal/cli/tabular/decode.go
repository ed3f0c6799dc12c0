package tabular

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	textunicode "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/openclaw/clawd/internal/format/textfile"
)

// maxWindow bounds the memory of a zstd decoder. Files written with --long=27 fit.
const maxWindow = 128 << 20

// unreadable are files with a known beginning that are not text, and what to do about it.
var unreadable = []struct{ magic, advice string }{
	{"\xfd7zXZ\x00", "is compressed with xz: decompress it with xz -d"},
	{"\x04\x22\x4d\x18", "is compressed with lz4: decompress it with lz4 -d"},
	{"PK\x03\x04", "is a ZIP archive or an Excel workbook: unpack it, or save it as CSV"},
	{"\xd0\xcf\x11\xe0", "is an Excel workbook: save it as CSV"},
	{"PAR1", "is a Parquet file: convert it to CSV"},
	{"SQLite format 3", "is a database: export a table as CSV"},
}

// decode decompresses a file and converts its text to UTF-8 with line feeds. about describes what
// it did.
func decode(r io.Reader, name string) (text io.Reader, about []string, err error) {
	b := bufio.NewReaderSize(r, 64<<10)
	r, packed, err := decompress(b)
	if err != nil {
		return nil, nil, err
	}
	if packed != "" {
		about = append(about, packed)
		b = bufio.NewReaderSize(r, 64<<10)
	}
	head, err := b.Peek(4 << 10)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, nil, fmt.Errorf("cannot be decompressed: %w", err)
	}
	for _, u := range unreadable {
		if bytes.HasPrefix(head, []byte(u.magic)) {
			return nil, nil, errors.New("the file " + u.advice)
		}
	}
	e, err := encodingNamed(name)
	if err != nil {
		return nil, nil, err
	}
	if e != encoding.Nop {
		about = append(about, fmt.Sprint(e))
	}
	text = transform.NewReader(b, textfile.ByMark(e.NewDecoder()))
	head, _, _ = transform.Bytes(textfile.ByMark(e.NewDecoder()), head) // The decoders replace what they cannot read.
	if bytes.IndexByte(head[:min(len(head), 2)], 0) >= 0 {
		return nil, nil, errors.New("the text is not UTF-8: save the file as UTF-8, or name its encoding, as in --encoding utf-16")
	}
	if bytes.IndexByte(head, '\r') >= 0 && bytes.IndexByte(head, '\n') < 0 {
		text = lineFeeds{text}
	}
	return text, about, nil
}

func decompress(b *bufio.Reader) (r io.Reader, name string, err error) {
	magic, _ := b.Peek(4)
	switch {
	case bytes.HasPrefix(magic, []byte("\x1f\x8b")):
		r, err = gzip.NewReader(b)
		return r, "gzip", err
	case bytes.HasPrefix(magic, []byte("\x28\xb5\x2f\xfd")):
		r, err = zstd.NewReader(b, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
		return r, "zstd", err
	case bytes.HasPrefix(magic, []byte("BZh")):
		return bzip2.NewReader(b), "bzip2", nil
	}
	return b, "", nil
}

// encodingNamed returns the encoding of a text without a byte order mark. The default leaves the bytes
// as they are, so that the readers can tell which row is not UTF-8.
func encodingNamed(name string) (encoding.Encoding, error) {
	given := Key(name)
	switch given {
	case "", "utf8":
		return encoding.Nop, nil
	case "utf16", "utf16le":
		return textunicode.UTF16(textunicode.LittleEndian, textunicode.IgnoreBOM), nil
	case "utf16be":
		return textunicode.UTF16(textunicode.BigEndian, textunicode.IgnoreBOM), nil
	case "latin1":
		return charmap.ISO8859_1, nil
	}
	for _, e := range charmap.All {
		if known := Key(fmt.Sprint(e)); given == known || given == strings.Replace(known, "windows", "cp", 1) {
			return e, nil
		}
	}
	return nil, fmt.Errorf("unknown encoding %q: want one such as utf-8, utf-16, windows-1252 or iso-8859-1", name)
}

// lineFeeds replaces carriage returns, for files whose lines end with nothing else.
type lineFeeds struct{ r io.Reader }

func (l lineFeeds) Read(b []byte) (int, error) {
	n, err := l.r.Read(b)
	for i, c := range b[:n] {
		if c == '\r' {
			b[i] = '\n'
		}
	}
	return n, err
}

// Text returns the text of a file as New reads it, for callers that need its values unchanged.
func Text(r io.Reader, encodingName string) (io.Reader, error) {
	text, _, err := decode(r, encodingName)
	return text, err
}
