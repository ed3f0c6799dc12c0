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
	e, label, err := encodingOf(head, name)
	if err != nil {
		return nil, nil, err
	}
	text = b
	if e != nil {
		about = append(about, label)
		text = e.NewDecoder().Reader(b)
		head, _ = e.NewDecoder().Bytes(head)
	}
	if bytes.HasPrefix(head, []byte("\ufeff")) {
		_, err = io.CopyN(io.Discard, text, int64(len("\ufeff")))
	}
	if bytes.IndexByte(head, '\r') >= 0 && bytes.IndexByte(head, '\n') < 0 {
		text = lineFeeds{text}
	}
	return text, about, err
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

// encodingOf returns the encoding of a text and its name, or nil for UTF-8.
func encodingOf(head []byte, name string) (encoding.Encoding, string, error) {
	little := textunicode.UTF16(textunicode.LittleEndian, textunicode.IgnoreBOM)
	big := textunicode.UTF16(textunicode.BigEndian, textunicode.IgnoreBOM)
	if name != "" {
		switch Key(name) {
		case "utf8":
			return nil, "", nil
		case "utf16", "utf16le":
			return little, "UTF-16", nil
		case "utf16be":
			return big, "UTF-16", nil
		}
		for _, e := range charmap.All {
			known := Key(fmt.Sprint(e))
			if given := Key(name); given == known || given == strings.Replace(known, "windows", "cp", 1) ||
				given == "latin1" && e == charmap.ISO8859_1 {
				return e, fmt.Sprint(e), nil
			}
		}
		return nil, "", fmt.Errorf("unknown encoding %q: want one such as utf-8, utf-16, windows-1252 or iso-8859-1", name)
	}
	// Text has few zero bytes, and UTF-16 has one beside every Latin character.
	var zeros [2]int
	for i, c := range head {
		if c == 0 {
			zeros[i%2]++
		}
	}
	switch {
	case bytes.HasPrefix(head, []byte("\xff\xfe")), zeros[1] > len(head)/4 && zeros[0] == 0:
		return little, "UTF-16", nil
	case bytes.HasPrefix(head, []byte("\xfe\xff")), zeros[0] > len(head)/4 && zeros[1] == 0:
		return big, "UTF-16", nil
	}
	return nil, "", nil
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
