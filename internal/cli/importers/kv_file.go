package importers

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cli/tabular"
	"github.com/openclaw/clawd/internal/format/literal"
	"github.com/openclaw/clawd/internal/format/textfile"
)

// filedKey is a key of a file. It is a counter, a set, or else a register.
type filedKey struct {
	line        int
	key         string
	counter     *int64
	members     []string // not nil for a set
	value       []byte
	contentType string
	expires     time.Time // zero = never
}

// keyFile reads the objects of JSON Lines. It also accepts what people make of them: comments, fences of Markdown, objects on several
// lines, and an array around them. After a broken object, it continues with the next line that begins one.
type keyFile struct {
	text   *bufio.Reader
	line   int
	object []byte
}

func newKeyFile(text io.Reader) *keyFile { return &keyFile{text: bufio.NewReader(text), line: 1} }

// next returns the next key, io.EOF at the end, or a *tabular.RowError, after which reading can go on.
func (f *keyFile) next(now time.Time) (filedKey, error) {
	if err := f.seekObject(); err != nil {
		return filedKey{}, err
	}
	line := f.line
	if err := f.readObject(); err != nil {
		return filedKey{}, err
	}
	k, err := parseFiledKey(f.object, now)
	k.line = line
	if err != nil {
		return k, &tabular.RowError{Line: line, Reason: err.Error()}
	}
	return k, nil
}

// seekObject reads up to and including the next opening brace.
func (f *keyFile) seekObject() error {
	for {
		r, _, err := f.text.ReadRune()
		switch {
		case err != nil, r == '{':
			return err
		case r == '\n':
			f.line++
		case textfile.IsBlank(r) || strings.ContainsRune(",[]\x00\x1a\x1e", r):
		default:
			second, _ := f.text.Peek(1)
			line, comment := f.line, r == '#' || r == '`' || r == '/' && string(second) == "/"
			if err := f.skipLine(); err != nil {
				return err
			}
			if !comment {
				return &tabular.RowError{Line: line, Reason: `want a JSON object such as {"key":"a","value":"b"}`}
			}
		}
	}
}

func (f *keyFile) skipLine() error {
	for f.line++; ; {
		switch _, err := f.text.ReadSlice('\n'); {
		case err == nil, errors.Is(err, io.EOF):
			return nil
		case !errors.Is(err, bufio.ErrBufferFull):
			return err
		}
	}
}

// readObject reads the rest of an object. It keeps no more than the largest valid one.
func (f *keyFile) readObject() error {
	cut := &tabular.RowError{Line: f.line, Reason: "the object is incomplete"}
	f.object = append(f.object[:0], '{')
	quoted, escaped := false, false
	for depth := 1; depth > 0; {
		c, err := f.text.ReadByte()
		if errors.Is(err, io.EOF) {
			return cut
		}
		if err != nil {
			return err
		}
		if len(f.object) <= wire.MaxKVBatchBytes {
			f.object = append(f.object, c)
		}
		switch {
		case c == '\n':
			f.line++
			if next, _ := f.text.Peek(1); quoted || string(next) == "{" {
				return cut
			}
		case escaped:
			escaped = false
		case quoted:
			quoted, escaped = c != '"', c == '\\'
		case c == '"':
			quoted = true
		case c == '{':
			depth++
		case c == '}':
			depth--
		}
	}
	return nil
}

// keyFields are the members of an object, by tabular.Key. The last three are in the output of kv get and kv list, and are ignored.
var keyFields = []string{
	"key", "value", "valuebase64", "counter", "members", "contenttype", "expiresat", "ttlseconds", "kind", "size", "etag",
}

// objectFields returns the members of an object that are not null, by tabular.Key.
func objectFields(object []byte) (map[string]json.RawMessage, error) {
	if len(object) > wire.MaxKVBatchBytes {
		return nil, fmt.Errorf("the object is larger than %d MiB", wire.MaxKVBatchBytes>>20)
	}
	if !utf8.Valid(object) {
		return nil, errors.New("the text is not UTF-8: name its encoding with --encoding")
	}
	var named map[string]json.RawMessage
	if err := json.Unmarshal(object, &named); err != nil {
		return nil, fmt.Errorf("the object is not JSON: %w", err)
	}
	fields := make(map[string]json.RawMessage, len(named))
	for _, name := range slices.Sorted(maps.Keys(named)) {
		switch field := tabular.Key(name); {
		case !slices.Contains(keyFields, field):
			return nil, fmt.Errorf("%.40q is not a known field: see clawd kv import --help", name)
		case fields[field] != nil:
			return nil, fmt.Errorf("%.40q is given twice", name)
		case string(named[name]) != "null":
			fields[field] = named[name]
		}
	}
	return fields, nil
}

// scalar returns the text of a string, or else the JSON as it is.
func scalar(raw json.RawMessage) (text string) {
	if json.Unmarshal(raw, &text) != nil {
		return string(raw)
	}
	return text
}

func parseFiledKey(object []byte, now time.Time) (k filedKey, err error) {
	fields, err := objectFields(object)
	if err != nil {
		return k, err
	}
	if json.Unmarshal(fields["key"], &k.key) != nil {
		return k, errors.New("key is missing or not a string")
	}
	if strings.HasPrefix(k.key, access.ReservedPrefix) {
		return k, fmt.Errorf("only nodes write keys that begin with %s", access.ReservedPrefix)
	}
	k.contentType = scalar(fields["contenttype"])
	if k.expires, err = filedExpiry(scalar(fields["expiresat"]), scalar(fields["ttlseconds"]), now); err != nil {
		return k, err
	}
	contents := slices.DeleteFunc([]string{"value", "valuebase64", "counter", "members"}, func(name string) bool {
		return fields[name] == nil
	})
	if len(contents) != 1 {
		return k, errors.New("want exactly one of value, value_base64, counter and members")
	}
	err = k.readContent(contents[0], fields[contents[0]])
	return k, err
}

func filedExpiry(at, ttl string, now time.Time) (time.Time, error) {
	switch {
	case at != "" && ttl != "":
		return time.Time{}, errors.New("expires_at does not go with ttl_seconds")
	case at != "":
		t, err := literal.Instant(at)
		if err != nil {
			return t, fmt.Errorf("expires_at: %w", err)
		}
		return t, nil
	case ttl != "":
		seconds, err := literal.Whole(ttl)
		if err != nil || seconds < 1 || seconds > 1<<32 {
			return time.Time{}, errors.New("ttl_seconds must be a whole number above 0, of at most ten years")
		}
		return now.Add(time.Duration(seconds) * time.Second), nil
	}
	return time.Time{}, nil
}

func (k *filedKey) readContent(field string, raw json.RawMessage) (err error) {
	if field == "value" && k.contentType == client.ContentTypeSet { // a set of a listing
		field, raw = "members", json.RawMessage(scalar(raw))
	}
	defaultType := "text/plain; charset=utf-8"
	switch {
	case field == "counter":
		n, err := literal.Whole(scalar(raw))
		k.counter = &n
		if err != nil {
			return errors.New("counter must be a whole number of at most 63 bits")
		}
		return nil
	case field == "members":
		var members []*string
		if json.Unmarshal(raw, &members) != nil || slices.Contains(members, nil) {
			return errors.New("members must be an array of strings")
		}
		k.members = make([]string, len(members))
		for i, m := range members {
			k.members[i] = *m
		}
		return nil
	case field == "valuebase64":
		defaultType = wire.ContentTypeBytes
		if k.value, err = base64.RawStdEncoding.DecodeString(strings.TrimRight(scalar(raw), "=\r\n")); err != nil {
			return errors.New("value_base64 is not base64")
		}
	case raw[0] == '"':
		k.value = []byte(scalar(raw))
	default:
		var compact bytes.Buffer
		err = json.Compact(&compact, raw)
		k.value, defaultType = compact.Bytes(), wire.ContentTypeJSON
	}
	if k.contentType == "" {
		k.contentType = defaultType
	}
	if len(k.value) > client.MaxValueBytes {
		return fmt.Errorf("the value is larger than %d bytes", client.MaxValueBytes)
	}
	return err
}
