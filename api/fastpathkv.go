package api

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/net/fastpath"
)

// The fast path serves all plain calls for one key. It also reports their errors: a write must not run twice, and a request must not
// wait twice for its position.

// maxPipelined bounds the responses that wait in the buffer of a connection.
const maxPipelined = 256 << 10

// keyCall is a request for one key.
type keyCall struct {
	req      *fastpath.Request
	of       *series
	put      Put // Tenant and Key for all calls
	by       int64
	replicas Replicas // 0 = the call does not wait for other nodes
	session  Session
}

// answerKey answers a GET, PUT or DELETE of a key, or an increment. path follows /v1/kv/.
func (f *FastPath) answerKey(ctx context.Context, req *fastpath.Request, path, out []byte) ([]byte, bool) {
	c := keyCall{req: req}
	needs, use := access.Store, Writing
	valid := f.readQuery(&c)
	switch req.Method {
	case http.MethodGet:
		c.of = &f.getting
		needs = access.Read
		use = Reading
		valid = valid && len(req.Body) == 0
	case http.MethodDelete:
		c.of = &f.deleting
		use = Deleting
		valid = valid && len(req.Body) == 0
	case http.MethodPut:
		c.of, valid = &f.putting, valid && c.readPut()
	default:
		var increments bool
		path, increments = bytes.CutSuffix(path, []byte("/increment"))
		c.of, valid = &f.incrementing, valid && increments && c.readIncrement()
	}
	if !valid || req.Conditional || len(out) > maxPipelined {
		return out, false
	}
	var err error
	if c.put.Key, err = keyIn(string(path), req.Method); err != nil { // a copy: the store keeps keys
		return out, false
	}
	caller, err := f.admitAs(req, needs)
	if errors.Is(err, errGeneral) || err == nil && PermitKey(caller, c.put.Key, use) != nil {
		return out, false
	}
	c.put.Tenant = tenantName(caller)
	if err == nil {
		c.session, err = f.keys.begin(ctx, string(req.After))
	}
	if err != nil {
		return f.failKey(ctx, &c, out, err), true
	}
	if req.Method == http.MethodGet {
		return f.getKey(ctx, &c, out)
	}
	return f.writeKey(ctx, &c, out), true
}

// readQuery reports whether the query has at most a TTL for a PUT and the replicas for a write, each valid and without escapes.
func (f *FastPath) readQuery(c *keyCall) bool {
	if len(c.req.Query) == 0 {
		return true
	}
	if bytes.ContainsAny(c.req.Query, "%+;") {
		return false
	}
	for pair := range strings.SplitSeq(text(c.req.Query), "&") {
		var err error
		switch name, value, _ := strings.Cut(pair, "="); {
		case name == "ttl_seconds" && c.req.Method == http.MethodPut && c.put.TTL == 0 && strings.Trim(value, "0123456789") == "":
			var ttl int64
			ttl, err = parseInt(name, value, 1, maxTTL)
			c.put.TTL = time.Duration(ttl) * time.Second
		case name == replicasParam && c.req.Method != http.MethodGet && c.replicas == 0:
			c.replicas, err = f.keys.parseReplicas(value)
		default:
			return false
		}
		if err != nil {
			return false
		}
	}
	return true
}

// readPut reports whether the request is a valid PUT.
func (c *keyCall) readPut() bool {
	var err error
	c.put.ContentType, err = storedType("Content-Type", string(c.req.ContentType))
	return err == nil
}

// readIncrement reports whether the request is a valid increment without a TTL.
func (c *keyCall) readIncrement() bool {
	var body wire.IncrementRequest
	if n := len(c.req.Body); n > maxJSONBody || n > 0 && decodeJSON(c.req.Body, &body) != nil || body.TTLSeconds != nil {
		return false
	}
	var err error
	c.by, err = checkBy(body.By)
	return err == nil
}

func (f *FastPath) getKey(ctx context.Context, c *keyCall, out []byte) ([]byte, bool) {
	rec, err := f.keys.GetKey(c.session, c.put.Tenant, c.put.Key)
	if err != nil {
		return f.failKey(ctx, c, out, err), true
	}
	presentSet(&rec)
	if len(rec.Value) > freeBytes || strings.ContainsAny(rec.ContentType, "\r\n") {
		return out, false // the general path accounts for the memory of large values
	}
	out = f.beginKey(ctx, c, out, http.StatusOK)
	if rec.ExpiresAt != 0 {
		out = time.UnixMilli(rec.ExpiresAt).UTC().AppendFormat(append(out, "\r\nExpires: "...), http.TimeFormat)
	}
	if rec.Counter {
		return appendJSONBody(out, c.req, typeJSON, requestID(c.req), wire.Counter{Key: c.put.Key, Value: rec.Number}), true
	}
	out = append(out, "\r\nETag: "...)
	if rec.Set {
		out = append(out, "W/"...)
	}
	out = append(append(out, '"'), rec.Version...)
	out = append(out, "\"\r\nX-Content-Type-Options: nosniff\r\nContent-Security-Policy: "+valuePolicy+"\r\nContent-Type: "...)
	return fastpath.AppendBody(append(out, typeOf(&rec)...), c.req, requestID(c.req), rec.Value), true
}

func (f *FastPath) writeKey(ctx context.Context, c *keyCall, out []byte) []byte {
	switch c.req.Method {
	case http.MethodPut:
		c.put.Value = append([]byte(nil), c.req.Body...) // the store keeps it
		written, err := f.keys.PutKey(c.session, c.put)
		if err = f.confirm(c, err); err != nil {
			return f.failKey(ctx, c, out, err)
		}
		out = f.beginKey(ctx, c, out, createdOr(http.StatusNoContent, written))
		out = append(append(out, "\r\nETag: "...), etag(written.Version)...)
		if written.Created {
			return fastpath.AppendBody(out, c.req, requestID(c.req), nil)
		}
	case http.MethodDelete:
		err := f.keys.DeleteKey(c.session, c.put.Tenant, c.put.Key, Condition{})
		if err = f.confirm(c, err); err != nil {
			return f.failKey(ctx, c, out, err)
		}
		out = f.beginKey(ctx, c, out, http.StatusNoContent)
	default:
		value, err := f.keys.IncrementKey(c.session, c.put.Tenant, c.put.Key, c.by)
		if err = f.confirm(c, err); err != nil {
			return f.failKey(ctx, c, out, err)
		}
		out = f.beginKey(ctx, c, out, http.StatusOK)
		return appendJSONBody(out, c.req, typeJSON, requestID(c.req), wire.Counter{Key: c.put.Key, Value: value})
	}
	return fastpath.AppendNoBody(out, c.req, requestID(c.req))
}

// confirm is keys.replicated for the fast path. result is that of the write.
func (f *FastPath) confirm(c *keyCall, result error) error {
	if c.replicas == 0 || result != nil && !errors.Is(result, ErrNotFound) {
		return result
	}
	return cmp.Or(f.keys.confirm(c.session, c.replicas), result)
}

// beginKey measures a call, and appends the status and the fields that all responses of the store have.
func (f *FastPath) beginKey(ctx context.Context, c *keyCall, out []byte, status int) []byte {
	f.finish(ctx, c.req, c.of, status)
	out = fastpath.AppendStatus(out, status)
	if c.req.Method == http.MethodGet {
		out = append(out, "\r\nCache-Control: no-cache"...)
	}
	if c.session != nil {
		out = append(append(out, "\r\n"+wire.HeaderPosition+": "...), c.session.Position()...)
	}
	return out
}

// failKey is server.fail for the fast path.
func (f *FastPath) failKey(ctx context.Context, c *keyCall, out []byte, err error) []byte {
	p, internal := problemOf(err)
	if p.RequestID = string(requestID(c.req)); p.RequestID == "" {
		p.RequestID = f.id()
	}
	if internal {
		f.log.LogAttrs(ctx, slog.LevelError, "request failed", slog.String("request_id", p.RequestID),
			slog.String("method", c.req.Method), slog.Any("error", err))
	}
	var quota *QuotaError
	if errors.As(err, &quota) {
		c.req.Delay = quota.Delay
	}
	out = f.beginKey(ctx, c, out, p.Status)
	h := http.Header{}
	explain(h, p.Status, err)
	for name, values := range h {
		out = append(out, "\r\n"+name+": "+values[0]...)
	}
	return appendJSONBody(out, c.req, typeProblem, []byte(p.RequestID), p)
}

// appendJSONBody ends a response with v as its body.
func appendJSONBody(out []byte, req *fastpath.Request, contentType []string, id []byte, v any) []byte {
	body := jsonBuffers.Get().(*jsonBuffer)
	defer body.release()
	body.encode(v)
	return fastpath.AppendBody(append(append(out, "\r\nContent-Type: "...), contentType[0]...), req, id, body.Bytes())
}
