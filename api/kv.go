package api

import (
	"bytes"
	"encoding/base64"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/openclaw/clawd/access"
	"github.com/openclaw/clawd/api/wire"
)

// keys serves /v1/kv.
type keys struct{ Store }

func (k keys) routes(w *watch) []route {
	return []route{
		{http.MethodGet, "/v1/kv", access.Read, w.orElse(k.list)},
		{http.MethodPost, "/v1/kv", access.Store, k.serveBatch},
		{http.MethodGet, "/v1/kv/{key}", access.Read, k.get},
		{http.MethodPut, "/v1/kv/{key}", access.Store, k.put},
		{http.MethodDelete, "/v1/kv/{key}", access.Store, k.delete},
		{http.MethodPost, "/v1/kv/{key}/increment", access.Store, k.increment},
	}
}

// get answers GET /v1/kv/{key}: the stored bytes of a register, or a counter as JSON.
func (k keys) get(w http.ResponseWriter, r *http.Request) error {
	key, err := pathKey(w, r, Reading)
	if err != nil {
		return err
	}
	if _, err := query(r); err != nil {
		return err
	}
	rec, err := k.GetKey(r.Context(), tenantOf(w), key)
	if err != nil {
		return err
	}
	if rec.Counter { // it has no entity tag
		writeJSON(w, http.StatusOK, wire.Counter{Key: key, Value: rec.Number})
		return nil
	}
	if err := acquireMemory(w, int64(len(rec.Value))-freeBytes); err != nil {
		return err
	}
	setRegister(w.Header(), rec)
	if done, err := unmodified(w, r, rec.Version); done || err != nil {
		return err
	}
	w.Header().Set("Content-Type", typeOf(rec))
	w.Header().Set("Content-Length", strconv.Itoa(len(rec.Value)))
	_, _ = w.Write(rec.Value) // the client may be gone
	return nil
}

// setRegister writes the headers of a register. They prevent browsers from running the value as a page of this origin,
// whatever its content type.
func setRegister(h http.Header, rec Record) {
	h.Set("ETag", etag(rec.Version))
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'")
	if rec.ExpiresAt != 0 {
		h.Set("Expires", time.UnixMilli(rec.ExpiresAt).UTC().Format(http.TimeFormat))
	}
}

func typeOf(rec Record) string {
	if rec.ContentType == "" {
		return wire.ContentTypeBytes
	}
	return rec.ContentType
}

// put answers PUT /v1/kv/{key}. The body is the value, of any content type.
func (k keys) put(w http.ResponseWriter, r *http.Request) error {
	p, err := readPut(w, r)
	if err != nil {
		return err
	}
	written, err := k.PutKey(r.Context(), p)
	if err != nil {
		return err
	}
	w.Header().Set("ETag", etag(written.Version))
	w.WriteHeader(createdOr(http.StatusNoContent, written))
	return nil
}

func readPut(w http.ResponseWriter, r *http.Request) (p Put, err error) {
	p.Tenant = tenantOf(w)
	if p.Key, err = pathKey(w, r, Writing); err != nil {
		return p, err
	}
	q, err := query(r, "ttl_seconds")
	if err != nil {
		return p, err
	}
	ttl, err := queryInt(q, "ttl_seconds", maxTTL, 0)
	if err != nil {
		return p, err
	}
	p.TTL = time.Duration(ttl) * time.Second
	if p.Cond, err = condition(r.Header); err != nil {
		return p, err
	}
	if p.ContentType, err = storedType("Content-Type", r.Header.Get("Content-Type")); err != nil {
		return p, err
	}
	var body bytes.Buffer // not pooled: the backend keeps it
	err = readBytes(w, r, maxValueBody, &body)
	p.Value = body.Bytes()
	return p, err
}

// storedType validates the content type of a value.
func storedType(field, s string) (string, error) {
	if s == "" {
		return wire.ContentTypeBytes, nil
	}
	if len(s) > maxTypeBytes {
		return "", Invalid(field, "is longer than %d bytes", maxTypeBytes)
	}
	if _, _, err := mime.ParseMediaType(s); err != nil {
		return "", Invalid(field, "is not a media type")
	}
	return s, checkPrefix(field, s, maxTypeBytes)
}

// delete answers DELETE /v1/kv/{key}.
func (k keys) delete(w http.ResponseWriter, r *http.Request) error {
	if _, err := pathKey(w, r, Deleting); err != nil {
		return err
	}
	return remove(w, r, "key", wire.MaxKeyBytes, k.DeleteKey)
}

// increment answers POST /v1/kv/{key}/increment, with {"by":n} or ?by=n; the default is 1.
func (k keys) increment(w http.ResponseWriter, r *http.Request) error {
	key, err := pathKey(w, r, Writing)
	if err != nil {
		return err
	}
	by, err := readBy(w, r)
	if err != nil {
		return err
	}
	value, err := k.IncrementKey(r.Context(), tenantOf(w), key, by)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, wire.Counter{Key: key, Value: value})
	return nil
}

func readBy(w http.ResponseWriter, r *http.Request) (int64, error) {
	q, err := query(r, "by")
	if err != nil {
		return 0, err
	}
	var body wire.IncrementRequest
	if err := readJSON(w, r, maxJSONBody, &body, true); err != nil {
		return 0, err
	}
	if !q.Has("by") {
		return checkBy(body.By)
	}
	if body.By != nil {
		return 0, Invalid("by", "is given in the query and in the body")
	}
	by, err := parseInt("by", q.Get("by"), -maxIncrement, maxIncrement)
	if err != nil {
		return 0, err
	}
	return checkBy(&by)
}

// checkBy validates an increment; nil is 1.
func checkBy(by *int64) (int64, error) {
	switch {
	case by == nil:
		return 1, nil
	case *by == 0 || *by < -maxIncrement || *by > maxIncrement:
		return 0, Invalid("by", "must be a whole number from -%d to %d, and not 0", int64(maxIncrement), int64(maxIncrement))
	}
	return *by, nil
}

var listParams = append(slices.Clone(pageParams), "values")

// list answers GET /v1/kv.
func (k keys) list(w http.ResponseWriter, r *http.Request) error {
	q, err := query(r, listParams...)
	if err != nil {
		return err
	}
	p, values, err := listing(tenantOf(w), q)
	if err != nil {
		return err
	}
	if p.Prefix, err = PermitPrefix(callerOf(w), p.Prefix); err != nil {
		return err
	}
	if values {
		if err := acquirePage(r.Context(), w); err != nil {
			return err
		}
	}
	list, more, err := k.ListKeys(r.Context(), p, values)
	if err != nil {
		return err
	}
	answer := wire.KeyList{Keys: make([]wire.KeyInfo, len(list))}
	for i := range list {
		answer.Keys[i] = keyInfo(&list[i], values)
	}
	if more {
		answer.Next = list[len(list)-1].Key
	}
	writeJSON(w, http.StatusOK, answer)
	return nil
}

func listing(tenant string, q url.Values) (p Page, values bool, err error) {
	if values, err = queryFlag(q, "values"); err != nil {
		return p, false, err
	}
	if p, err = page(tenant, q, wire.MaxKeyBytes); err != nil {
		return p, false, err
	}
	if values {
		p.MaxBytes = maxPageBytes
	}
	return p, values, nil
}

func keyInfo(l *Listed, values bool) wire.KeyInfo {
	info := wire.KeyInfo{Key: l.Key, Kind: kindOf(&l.Record), ExpiresAt: instant(l.ExpiresAt)}
	if !l.Counter {
		info.ContentType, info.Size, info.ETag = typeOf(l.Record), l.Size, etag(l.Version)
	}
	if values || l.Counter {
		info.Value = content(&l.Record)
	}
	return info
}

func kindOf(rec *Record) string {
	if rec.Counter {
		return wire.KindCounter
	}
	return wire.KindRegister
}

// content returns a value for JSON: as text if it is valid UTF-8, else as base64.
func content(rec *Record) wire.Value {
	switch {
	case rec.Counter:
		return wire.Value{Counter: &rec.Number}
	case utf8.Valid(rec.Value):
		text := string(rec.Value)
		return wire.Value{Text: &text}
	default:
		text := base64.StdEncoding.EncodeToString(rec.Value)
		return wire.Value{Base64: &text}
	}
}

// instant formats unix ms as RFC 3339 in UTC with milliseconds; 0 is "".
func instant(ms int64) string {
	if ms == 0 {
		return ""
	}
	return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z")
}
