package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/format/wirejson"
)

// The types of package wire, under the names that callers use.
type (
	Counter     = wire.Counter
	KeyInfo     = wire.KeyInfo
	KeyList     = wire.KeyList
	KVOperation = wire.KVOperation
	KVResult    = wire.KVResult
	Value       = wire.Value
)

// KV is the key-value store: registers (last write wins), counters and sets. A call sees the
// effects of the earlier calls of its Client on every node: see Options.KVSession. Writes of
// different clients on different nodes are ordered only if they have conditions.
type KV struct {
	t             *transport
	replicas      string
	majorityReads bool
}

// Arguments of WithReplicas.
const (
	ReplicasMajority = wire.ReplicasMajority
	ReplicasAll      = wire.ReplicasAll
)

// WithReplicas returns a view of the store whose writes return when several nodes have them on
// disk: a number such as "2", ReplicasMajority or ReplicasAll. If too few nodes confirm a write in
// time, the error has status 504 and the field "replicas". The write then remains in effect.
func (k *KV) WithReplicas(replicas string) *KV {
	view := *k
	view.replicas = replicas
	return &view
}

// WithMajorityReads returns a view of the store whose Get, Members, List and All see each write
// that a majority has confirmed, or fail with ErrUnavailable.
func (k *KV) WithMajorityReads() *KV {
	view := *k
	view.majorityReads = true
	return &view
}

// read returns a call that reads keys.
func (k *KV) read(path string, query url.Values) call {
	c := k.request(http.MethodGet, path)
	maps.Copy(c.query, query)
	if k.majorityReads {
		c.query.Set("replicas", ReplicasMajority)
		c.patience += wire.MaxReplicasWait
	}
	return c
}

// request returns a call to the store.
func (k *KV) request(method, path string) call {
	c := call{method: method, path: path, query: url.Values{}, header: http.Header{}, store: true, patience: wire.MaxPositionWait}
	if c.idempotent = method != http.MethodGet; c.idempotent && k.replicas != "" {
		c.query.Set("replicas", k.replicas)
		c.patience += wire.MaxReplicasWait
	}
	return c
}

// Entry is the value of a key.
type Entry struct {
	Value       []byte
	ContentType string
	ETag        string    // including quotes, for IfMatch
	ExpiresAt   time.Time // zero = never
	// Counter is set if the key is a counter. Value then contains the JSON document of the
	// response.
	Counter *int64
}

// ContentTypeSet is the content type of a set, whose value is the JSON array of its members.
const ContentTypeSet = wire.ContentTypeSet

// Get returns the value of a key, or ErrNotFound.
func (k *KV) Get(ctx context.Context, key string) (Entry, error) {
	c := k.read(keyPath(key, ""), nil)
	a, err := k.t.do(ctx, c)
	if err != nil {
		return Entry{}, err
	}
	e := Entry{
		Value:       a.body,
		ContentType: a.header.Get("Content-Type"),
		ETag:        a.header.Get("ETag"),
	}
	if e.ETag == "" { // only registers have an ETag
		var n Counter
		if err := wirejson.Unmarshal(a.body, &n); err == nil && n.Key == key {
			e.Counter = &n.Value
		}
	}
	if at, err := http.ParseTime(a.header.Get("Expires")); err == nil {
		e.ExpiresAt = at
	}
	return e, nil
}

// PutOptions configure a Put. The zero value stores bytes without expiry and replaces an
// existing value.
type PutOptions struct {
	ContentType string        // default application/octet-stream
	TTL         time.Duration // rounded up to whole seconds; 0 = no expiry
	IfMatch     string        // store only if the key has this ETag, or "*": only if it exists
	IfNoneMatch string        // "*": store only if the key does not exist
}

// Put stores a value of at most wire.MaxValueBytes and returns its ETag. The value is durable
// on the node when Put returns.
func (k *KV) Put(ctx context.Context, key string, value []byte, o PutOptions) (etag string, err error) {
	c := k.request(http.MethodPut, keyPath(key, ""))
	c.body = value
	if value == nil {
		c.body = []byte{}
	}
	c.header.Set("Content-Type", cmp.Or(o.ContentType, wire.ContentTypeBytes))
	if o.TTL > 0 {
		c.query.Set("ttl_seconds", strconv.FormatInt(wholeSeconds(o.TTL), 10))
	}
	conditions(c.header, o.IfMatch, o.IfNoneMatch)
	a, err := k.t.do(ctx, c)
	if err != nil {
		return "", err
	}
	return a.header.Get("ETag"), nil
}

// Delete deletes a key. If ifMatch is not empty, the key must have this ETag.
func (k *KV) Delete(ctx context.Context, key, ifMatch string) error {
	c := k.request(http.MethodDelete, keyPath(key, ""))
	conditions(c.header, ifMatch, "")
	_, err := k.t.do(ctx, c)
	return err
}

// Increment adds by, which can be negative, to a counter and returns the value from the node's
// view. Concurrent increments on other nodes are added, never lost.
func (k *KV) Increment(ctx context.Context, key string, by int64) (Counter, error) {
	return k.IncrementWithTTL(ctx, key, by, 0)
}

// IncrementWithTTL is Increment, and makes a counter without an expiry expire after ttl. It counts
// in windows of that length.
func (k *KV) IncrementWithTTL(ctx context.Context, key string, by int64, ttl time.Duration) (Counter, error) {
	var out Counter
	in := wire.IncrementRequest{By: &by, TTLSeconds: optionalSeconds(ttl)}
	return out, k.t.json(ctx, k.request(http.MethodPost, keyPath(key, "/increment")), in, &out)
}

// DeletePrefix deletes the keys that start with a prefix, which must not be empty, and returns
// their number. It sends one request for each 10,000 keys, so it is not atomic, and a key that is
// written meanwhile may remain. It ignores an idempotency key.
func (k *KV) DeletePrefix(ctx context.Context, prefix string) (deleted int, err error) {
	c := k.request(http.MethodDelete, "/v1/kv")
	c.idempotent = false
	c.query.Set("prefix", prefix)
	for {
		var page wire.DeletedKeys
		err := k.t.json(ctx, c, nil, &page)
		deleted += page.Deleted
		if err != nil || !page.More {
			return deleted, err
		}
	}
}

// Add adds members to a set, which it creates if necessary, and returns how many were new. An
// addition wins over a concurrent removal on another node.
func (k *KV) Add(ctx context.Context, key string, members ...string) (added int, err error) {
	return k.AddWithTTL(ctx, key, 0, members...)
}

// AddWithTTL is Add, and makes the whole set expire after ttl. With 0, the expiry stays as it is.
func (k *KV) AddWithTTL(ctx context.Context, key string, ttl time.Duration, members ...string) (added int, err error) {
	return k.changeSet(ctx, keyPath(key, "/add"), wire.MembersRequest{Members: members, TTLSeconds: optionalSeconds(ttl)})
}

// Remove removes members from a set and returns how many it had.
func (k *KV) Remove(ctx context.Context, key string, members ...string) (removed int, err error) {
	return k.changeSet(ctx, keyPath(key, "/remove"), wire.MembersRequest{Members: members})
}

func (k *KV) changeSet(ctx context.Context, path string, in wire.MembersRequest) (int, error) {
	if in.Members == nil {
		in.Members = []string{}
	}
	for _, m := range in.Members {
		if !utf8.ValidString(m) { // JSON would replace its bytes
			return 0, fmt.Errorf("%w: the member %.40q is not valid UTF-8", ErrInvalid, m)
		}
	}
	var out wire.SetChange
	err := k.t.json(ctx, k.request(http.MethodPost, path), in, &out)
	return out.Changed, err
}

// Members returns the members of a set in the order of their addition. A key that does not exist
// is an empty set. A key of another kind is an ErrConflict.
func (k *KV) Members(ctx context.Context, key string) (members []string, err error) {
	e, err := k.Get(ctx, key)
	switch {
	case errors.Is(err, ErrNotFound):
		return nil, nil
	case err != nil:
		return nil, err
	case e.ContentType != ContentTypeSet:
		return nil, fmt.Errorf("%w: the key %q is not a set", ErrConflict, key)
	}
	err = wirejson.Unmarshal(e.Value, &members)
	return members, err
}

// Expire makes a key of any kind expire after ttl, which is rounded up to whole seconds. It does
// not write the value again.
func (k *KV) Expire(ctx context.Context, key string, ttl time.Duration) error {
	return k.t.json(ctx, k.request(http.MethodPost, keyPath(key, "/expire")), wire.ExpireRequest{TTLSeconds: wholeSeconds(ttl)}, nil)
}

// Persist removes the expiry of a key.
func (k *KV) Persist(ctx context.Context, key string) error {
	return k.t.json(ctx, k.request(http.MethodPost, keyPath(key, "/persist")), nil, nil)
}

func wholeSeconds(d time.Duration) int64 { return int64((d + time.Second - 1) / time.Second) }

func optionalSeconds(d time.Duration) *int64 {
	if d == 0 {
		return nil
	}
	return new(wholeSeconds(d))
}

// KeyListOptions select a page of keys.
type KeyListOptions struct {
	ListOptions
	// Values includes the values of registers. A page then ends early if it becomes large.
	// Counters always include their value.
	Values bool
}

// List returns one page of keys.
func (k *KV) List(ctx context.Context, o KeyListOptions) (KeyList, error) {
	var out KeyList
	c := k.read("/v1/kv", o.query())
	if o.Values {
		c.query.Set("values", "1")
	}
	return out, k.t.json(ctx, c, nil, &out)
}

// All iterates over all keys that start with prefix, without values. It ends after the first
// error.
func (k *KV) All(ctx context.Context, prefix string) iter.Seq2[KeyInfo, error] {
	return allPages(func(after string) ([]KeyInfo, string, error) {
		l, err := k.List(ctx, KeyListOptions{ListOptions: ListOptions{Prefix: prefix, After: after, Limit: 1000}})
		return l.Keys, l.Next, err
	})
}

// Batch runs up to wire.MaxBatchOperations operations in order. Each succeeds or fails on its
// own, so two batches with conditions on the same keys can each win some of them.
func (k *KV) Batch(ctx context.Context, ops []KVOperation) ([]KVResult, error) {
	var out wire.KVBatchResponse
	err := k.t.json(ctx, k.request(http.MethodPost, "/v1/kv"), wire.KVBatchRequest{Operations: ops}, &out)
	return out.Results, err
}

func conditions(h http.Header, match, noneMatch string) {
	if match != "" {
		h.Set("If-Match", match)
	}
	if noneMatch != "" {
		h.Set("If-None-Match", noneMatch)
	}
}

func keyPath(key, verb string) string { return "/v1/kv/" + segment(key) + verb }
