package api

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// KeyValueStore answers the requests under /v1/kv.
type KeyValueStore interface {
	Store
	Keyspace
	Sessions
}

// keys serves /v1/kv.
type keys struct{ KeyValueStore }

const (
	keyTemplate       = "/v1/kv/{key}"
	incrementTemplate = keyTemplate + "/increment"
)

// routes has only POST below a key, and no POST for a key itself. That is why a key may contain plain slashes.
func (k keys) routes(w *watch, keeper OnceKeeper) []route {
	conditionalWrite := func(maxBody int64, h handler) handler {
		return k.inSession(k.replicated(once(keeper, maxBody, h)))
	}
	write := func(maxBody int64, h handler) handler {
		return k.inSession(withoutConditions(k.replicated(once(keeper, maxBody, h)), "If-Match", "If-None-Match"))
	}
	// A listing has no entity tag. It therefore meets If-None-Match, which caches may add to any read.
	list := k.inSession(withoutConditions(w.orElse(k.list), "If-Match"))
	return []route{
		{http.MethodGet, "/v1/kv", needs(access.Read).scoped(byHandler), forwarded, list},
		{http.MethodPost, "/v1/kv", needs(access.Store).scoped(byHandler), forwarded, write(wire.MaxKVBatchBytes, k.serveBatch)},
		{http.MethodDelete, "/v1/kv", needs(access.Store).scoped(byHandler), forwarded, write(maxJSONBody, k.deletePrefix)},
		{http.MethodGet, keyTemplate, needs(access.Read).scoped(byHandler), forwarded, k.inSession(k.get)},
		{http.MethodPut, keyTemplate, needs(access.Store).scoped(byHandler), forwarded, conditionalWrite(maxValueBody, k.put)},
		{http.MethodDelete, keyTemplate, needs(access.Store).scoped(byHandler), forwarded, conditionalWrite(maxJSONBody, k.delete)},
		{http.MethodPost, incrementTemplate, needs(access.Store).scoped(byHandler), forwarded, write(maxJSONBody, k.increment)},
		{http.MethodPost, keyTemplate + "/add", needs(access.Store).scoped(byHandler), forwarded, write(wire.MaxKVBatchBytes, k.add)},
		{http.MethodPost, keyTemplate + "/remove", needs(access.Store).scoped(byHandler), forwarded, write(wire.MaxKVBatchBytes, k.remove)},
		{http.MethodPost, keyTemplate + "/expire", needs(access.Store).scoped(byHandler), forwarded, write(maxJSONBody, k.expire)},
		{http.MethodPost, keyTemplate + "/persist", needs(access.Store).scoped(byHandler), forwarded, write(maxJSONBody, k.persist)},
	}
}

// keyIn returns the valid key of a part of a path, which is still percent-encoded.
func keyIn(path, method string) (string, error) {
	if strings.Contains(path, "/") {
		if padded := "/" + path + "/"; strings.Contains("/"+path, "//") || strings.Contains(padded, "/./") || strings.Contains(padded, "/../") {
			return "", Invalid("key", "has a part that clients and proxies remove from paths (empty, . or ..): write its slashes as %%2F")
		}
	}
	key, err := url.PathUnescape(path)
	if err != nil {
		return "", Invalid("key", "is not percent-encoded properly")
	}
	if method == http.MethodGet || method == http.MethodDelete {
		return key, checkName("key", key, wire.MaxKeyBytes)
	}
	return key, checkNewName("key", key, wire.MaxKeyBytes)
}

// writtenKey returns the key of a write that has no query parameters of its own.
func writtenKey(w http.ResponseWriter, r *http.Request) (string, error) {
	key, err := pathKey(w, r, Writing)
	if err != nil {
		return "", err
	}
	_, err = query(r, replicasParam)
	return key, err
}

// get answers GET /v1/kv/{key}: the stored bytes of a register, or a counter or a set as JSON.
func (k keys) get(w http.ResponseWriter, r *http.Request) error {
	key, err := pathKey(w, r, Reading)
	if err != nil {
		return err
	}
	q, err := query(r, replicasParam)
	if err != nil {
		return err
	}
	if err := k.fetchAsked(r.Context(), q); err != nil {
		return err
	}
	rec, err := k.GetKey(r.Context(), tenantOf(w), key)
	if err != nil {
		return err
	}
	if rec.ExpiresAt != 0 {
		w.Header().Set("Expires", time.UnixMilli(rec.ExpiresAt).UTC().Format(http.TimeFormat))
	}
	presentSet(&rec)
	if rec.Counter { // it has no entity tag, so only * matches it
		if done, err := unmodified(w, r, ""); done || err != nil {
			return err
		}
		writeJSON(w, http.StatusOK, wire.Counter{Key: key, Value: rec.Number})
		return nil
	}
	if err := acquireMemory(w, int64(len(rec.Value))-freeBytes); err != nil {
		return err
	}
	w.Header().Set("ETag", tagOf(&rec))
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Security-Policy", valuePolicy)
	if done, err := unmodified(w, r, rec.Version); done || err != nil {
		return err
	}
	w.Header().Set("Content-Type", typeOf(&rec))
	w.Header().Set("Content-Length", strconv.Itoa(len(rec.Value)))
	_, _ = w.Write(rec.Value) // the client may be gone
	return nil
}

// valuePolicy, with nosniff, prevents browsers from running a value as a page of this origin, whatever its content type.
const valuePolicy = "sandbox; default-src 'none'"

func typeOf(rec *Record) string {
	if rec.Set {
		return wire.ContentTypeSet
	}
	return cmp.Or(rec.ContentType, wire.ContentTypeBytes)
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
	q, err := query(r, "ttl_seconds", replicasParam)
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
	base, _, err := mime.ParseMediaType(s)
	if err != nil {
		return "", Invalid(field, "is not a media type")
	}
	if base == wire.ContentTypeSet {
		return "", Invalid(field, "is that of a set: add its members with POST /v1/kv/{key}/add")
	}
	return s, checkPrefix(field, s, maxTypeBytes)
}

// delete answers DELETE /v1/kv/{key}.
func (k keys) delete(w http.ResponseWriter, r *http.Request) error {
	key, err := pathKey(w, r, Deleting)
	if err != nil {
		return err
	}
	if _, err := query(r, replicasParam); err != nil {
		return err
	}
	if err := noBody(w, r); err != nil {
		return err
	}
	cond, err := condition(r.Header)
	if err != nil {
		return err
	}
	return noContent(w, k.DeleteKey(r.Context(), tenantOf(w), key, cond))
}

// noBody accepts only an empty body or an empty JSON object.
func noBody(w http.ResponseWriter, r *http.Request) error {
	return readJSON(w, r, maxJSONBody, &struct{}{}, true)
}

// deletePrefix answers DELETE /v1/kv?prefix=….
func (k keys) deletePrefix(w http.ResponseWriter, r *http.Request) error {
	q, err := query(r, "prefix", replicasParam)
	if err != nil {
		return err
	}
	prefix := q.Get("prefix")
	if err := checkName("prefix", prefix, wire.MaxKeyBytes); err != nil { // not empty: an unset variable must not delete everything
		return err
	}
	if err := cmp.Or(PermitPrefixDeletion(callerOf(w), prefix), noBody(w, r)); err != nil {
		return err
	}
	deleted, more, err := k.DeleteKeys(r.Context(), tenantOf(w), prefix, MaxPrefixDeletion)
	auditPrefixDeletion(w, prefix, deleted)
	return respond(w, http.StatusOK, wire.DeletedKeys{Deleted: deleted, More: more}, err)
}

// expire answers POST /v1/kv/{key}/expire.
func (k keys) expire(w http.ResponseWriter, r *http.Request) error {
	key, err := writtenKey(w, r)
	if err != nil {
		return err
	}
	var body wire.ExpireRequest
	if err := readJSON(w, r, maxJSONBody, &body, false); err != nil {
		return err
	}
	ttl, err := checkTTL(&body.TTLSeconds)
	if err != nil {
		return err
	}
	return noContent(w, k.ExpireKey(r.Context(), tenantOf(w), key, recorderOf(w).now().Add(ttl)))
}

// persist answers POST /v1/kv/{key}/persist.
func (k keys) persist(w http.ResponseWriter, r *http.Request) error {
	key, err := writtenKey(w, r)
	if err != nil {
		return err
	}
	if err := noBody(w, r); err != nil {
		return err
	}
	return noContent(w, k.ExpireKey(r.Context(), tenantOf(w), key, time.Time{}))
}

// checkTTL validates a time to live; nil is 0.
func checkTTL(seconds *int64) (time.Duration, error) {
	switch {
	case seconds == nil:
		return 0, nil
	case *seconds < 1 || *seconds > maxTTL:
		return 0, Invalid("ttl_seconds", "must be a whole number from 1 to %d", maxTTL)
	}
	return time.Duration(*seconds) * time.Second, nil
}

// increment answers POST /v1/kv/{key}/increment, with {"by":n} or ?by=n; the default is 1.
func (k keys) increment(w http.ResponseWriter, r *http.Request) error {
	op, err := readIncrement(w, r)
	if err != nil {
		return err
	}
	out := make([]Outcome, 1)
	answer := func() any {
		if out[0].Err != nil {
			return nil
		}
		return wire.Counter{Key: op.Put.Key, Value: out[0].Record.Number}
	}
	if err := k.apply(r, op.Put.Tenant, []Operation{op}, out, answer); err != nil {
		return err
	}
	return respond(w, http.StatusOK, answer(), out[0].Err)
}

func readIncrement(w http.ResponseWriter, r *http.Request) (op Operation, err error) {
	op = Operation{Op: wire.OpIncrement, Put: Put{Tenant: tenantOf(w)}}
	if op.Put.Key, err = pathKey(w, r, Writing); err != nil {
		return op, err
	}
	q, err := query(r, "by", replicasParam)
	if err != nil {
		return op, err
	}
	var body wire.IncrementRequest
	if err := readJSON(w, r, maxJSONBody, &body, true); err != nil {
		return op, err
	}
	if q.Has("by") {
		if body.By != nil {
			return op, Invalid("by", "is given in the query and in the body")
		}
		by, err := parseInt("by", q.Get("by"), -maxIncrement, maxIncrement)
		if err != nil {
			return op, err
		}
		body.By = &by
	}
	if op.By, err = checkBy(body.By); err != nil {
		return op, err
	}
	op.Put.TTL, err = checkTTL(body.TTLSeconds)
	return op, err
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

var listParams = append(slices.Clone(pageParams), "values", replicasParam)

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
	if err := k.fetchAsked(r.Context(), q); err != nil {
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
	size := 0
	for i := range list {
		size += len(list[i].Key) + len(list[i].Value)
	}
	if err := takeTurn(r.Context(), w, size); err != nil {
		return err
	}
	answer := wire.KeyList{Keys: make([]wire.KeyInfo, 0, len(list))}
	for i := range list {
		if !list[i].Ended {
			answer.Keys = append(answer.Keys, keyInfo(&list[i], values))
		}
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
	if values {
		presentSet(&l.Record)
	}
	if !l.Counter {
		info.ContentType, info.Size, info.ETag = typeOf(&l.Record), l.Size, tagOf(&l.Record)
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
