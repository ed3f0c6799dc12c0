package api

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"strings"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/format/wirejson"
	"github.com/openclaw/clawd/rating"
)

// cloudEvent is a usage event in the envelope of CloudEvents 1.0.
type cloudEvent struct {
	id, source string
	time       wire.Time
	data       []byte
}

// attribute is one attribute of an envelope, with its value as JSON.
type attribute struct {
	name string
	into any
}

// UnmarshalJSON reads an event in structured mode. It ignores extension attributes, as the specification requires.
func (e *cloudEvent) UnmarshalJSON(b []byte) error {
	var members map[string]json.RawMessage
	if err := wirejson.Unmarshal(b, &members); err != nil || members == nil {
		return Invalid("body", "must be a JSON object")
	}
	for name := range members {
		// As an extension, Time would be ignored, and the event billed on the wrong day.
		if lower := strings.ToLower(name); name != lower && (lower == "time" || lower == "datacontenttype") {
			return Invalid(name, "must be written %s", lower)
		}
	}
	var base64Data *string
	var version, kind, contentType string
	for _, a := range []attribute{
		{"specversion", &version},
		{"id", &e.id},
		{"source", &e.source},
		{"type", &kind},
		{"datacontenttype", &contentType},
		{"data_base64", &base64Data},
	} {
		if value, ok := members[a.name]; ok && wirejson.Unmarshal(value, a.into) != nil {
			return Invalid(a.name, "must be a string")
		}
	}
	if err := e.readTime(members["time"]); err != nil {
		return err
	}
	if err := checkEnvelope(version, kind, contentType); err != nil {
		return err
	}
	switch e.data = members["data"]; {
	case base64Data == nil:
	case e.data != nil:
		return Invalid("data_base64", "does not go with data")
	default:
		var err error
		if e.data, err = base64.StdEncoding.DecodeString(*base64Data); err != nil {
			return Invalid("data_base64", "is not base64")
		}
	}
	return nil
}

// readTime reads the attribute time. RFC 3339 allows T and Z in lower case, the codec does not.
func (e *cloudEvent) readTime(value []byte) error {
	if value == nil {
		return nil
	}
	if value[0] == '"' {
		value = []byte(strings.ToUpper(string(value)))
	}
	if err := e.time.UnmarshalJSON(value); err != nil {
		return Invalid("time", "is %s", err)
	}
	return nil
}

// checkEnvelope validates the attributes that all modes have.
func checkEnvelope(version, kind, contentType string) error {
	switch {
	case version != "1.0":
		return Invalid("specversion", "must be 1.0")
	case kind == "":
		return Invalid("type", "is empty")
	case contentType == "":
		return nil
	}
	if base, _, err := mime.ParseMediaType(contentType); err != nil || base != wire.ContentTypeJSON {
		return Invalid("datacontenttype", "must be %s", wire.ContentTypeJSON)
	}
	return nil
}

// isBinary reports whether the attributes of a CloudEvent are header fields, and the body is its data.
func isBinary(h http.Header) bool { return h["Ce-Id"] != nil || h["Ce-Specversion"] != nil }

// readBinary reads an event in binary mode.
func readBinary(h http.Header, body []byte) (u rating.Event, err error) {
	read := func(name string) string {
		value, uerr := url.PathUnescape(h.Get(name))
		if uerr != nil && err == nil {
			err = Invalid(name, "is not percent-encoded properly")
		}
		return value
	}
	e := cloudEvent{id: read("Ce-Id"), source: read("Ce-Source"), data: body}
	version := read("Ce-Specversion")
	kind := read("Ce-Type")
	instant := read("Ce-Time")
	if err == nil {
		err = checkEnvelope(version, kind, "")
	}
	if err == nil && instant != "" {
		err = e.readTime(appendJSON(nil, instant))
	}
	if err != nil {
		return u, err
	}
	return e.usage()
}

// idSeparator separates the source and the ID of a CloudEvent, which together are the ID of its usage event. Names cannot
// contain it.
const idSeparator = "\x00"

// shownID is the ID of an event as callers see it.
func shownID(id string) string { return strings.Replace(id, idSeparator, " ", 1) }

// usage reads the event in the data. Its ID and its time are those of the envelope, unless the data has an ID of its own: a
// sender may create a new envelope each time that it sends the event.
func (e *cloudEvent) usage() (u rating.Event, err error) {
	if err := checkName("id", e.id, wire.MaxEventIDBytes); err != nil {
		return u, err
	}
	if err := checkName("source", e.source, wire.MaxEventIDBytes); err != nil {
		return u, err
	}
	if e.data == nil {
		return u, Invalid("data", "is missing")
	}
	if err := decodeJSON(e.data, &u); err != nil {
		return u, within("data", err)
	}
	if u.EventID != "" {
		return u, within("data", checkEvent(&u))
	}
	if u.OccurredAt == 0 {
		u.OccurredAt = e.time
	}
	u.EventID = e.source + idSeparator + e.id
	return u, within("data", checkUsage(&u))
}

func readCloudBatch(data []byte) ([]rating.Event, error) {
	var batch []json.RawMessage
	if err := decodeJSON(data, &batch); err != nil {
		return nil, err
	}
	if err := checkCount(len(batch)); err != nil {
		return nil, err
	}
	events := make([]rating.Event, len(batch))
	for i := range batch {
		var e cloudEvent
		err := e.UnmarshalJSON(batch[i])
		if err == nil {
			events[i], err = e.usage()
		}
		if err != nil {
			return nil, within(fmt.Sprintf("[%d]", i), err)
		}
	}
	return events, nil
}
