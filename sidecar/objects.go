package sidecar

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/clawd/api"
)

// All callers that borrow a credential share one account at the provider. This file keeps each tenant to the objects that it has
// created there: files, stored responses and their items, conversations, videos, batches, vector stores and containers.

// Objects remembers which tenant has created an object at a provider. The proxy calls it concurrently.
type Objects interface {
	// ObjectOwner returns the tenant of an object. An unknown object belongs to api.DefaultTenant.
	ObjectOwner(ctx context.Context, id string) (string, error)
	// RecordObject gives an unknown object to a tenant for a time, or with 0 until ForgetObject. It returns when other nodes know that.
	RecordObject(ctx context.Context, id, tenant string, lifetime time.Duration) error
	// ForgetObject ends the record of an object that was deleted.
	ForgetObject(ctx context.Context, id string) error
}

const (
	// maxReferences bounds the objects that one request may name, and that one answer may create. Some SDKs name each
	// item of a conversation.
	maxReferences = 10_000
	// storedAnswerLifetime exceeds the time for which providers keep responses: 30 days at OpenAI, and 55 at Google.
	storedAnswerLifetime = 60 * 24 * time.Hour
	// maxListPages bounds the pages that the sidecar reads to find an object of the caller.
	maxListPages = 20
)

var (
	// objectRoute matches routePath.own, and has the collection, the ID and the rest.
	objectRoute = regexp.MustCompile(`^/(files|uploads|responses|conversations|videos|interactions|messages/batches|vector_stores|containers)(?:/([^/]+)(/.*)?)?$`)
	// objectActions stand in the place of an ID.
	objectActions = []string{"input_tokens", "compact", "generations", "edits", "extensions"}
)

var (
	errModelCallsOnly = fmt.Errorf("%w: the sidecar lends its credential only for calls of models (model-calls-only): "+
		"send the provider's key to use files, batches and other stored objects", api.ErrForbidden)
	errUnsearchable = api.Invalid("body", "is nested more than %d levels deep, is not UTF-8, or is a broken form", maxScannedDepth)
	errReferences   = fmt.Errorf("%w: a call can name at most %d files and other stored objects", api.ErrTooLarge, maxReferences)
	errNoList       = errors.New("the answer is not a list of objects")
)

// objectPath is the part of a route that names an object at the provider. All fields are empty for other routes.
type objectPath struct{ collection, id, rest string }

func objectPathOf(path string) objectPath {
	m := objectRoute.FindStringSubmatch(ownPrefix.ReplaceAllString(strings.ToLower(cleanPath(path)), "/"))
	switch {
	case m == nil:
		return objectPath{}
	case slices.Contains(objectActions, m[2]):
		return objectPath{collection: m[1]}
	}
	return objectPath{m[1], m[2], m[3]}
}

// checkObjects refuses a call with the lent credential that would reach an object of another tenant.
func (s *Server) checkObjects(ctx context.Context, c *call, r *http.Request, e *endpoint) error {
	if c.to.credential == nil || s.opts.Objects == nil && !s.opts.ModelCallsOnly {
		return nil
	}
	c.object = objectPathOf(c.route.path)
	if c.lentIn == "" {
		return nil
	}
	isUpload := c.object.collection == "files" || c.object.collection == "uploads"
	countsTokens := c.object == objectPath{collection: "responses"}
	if s.opts.ModelCallsOnly && e.cost == free && c.object.collection != "" && !countsTokens {
		if isOwn, err := c.namesOwnBatch(ctx); err != nil || !isOwn {
			return cmp.Or(err, errModelCallsOnly)
		}
	}
	if s.opts.Objects == nil {
		return nil
	}
	var ids, sentItems []string
	if r.Method == http.MethodPost && !isUpload {
		var err error
		if ids, sentItems, err = c.references(ctx, r); err != nil {
			return err
		}
	}
	if c.object.id != "" {
		ids = append(ids, c.object.id)
	}
	for i, id := range slices.Concat(ids, sentItems) {
		owner, err := s.opts.Objects.ObjectOwner(ctx, strings.ToLower(id))
		if err != nil {
			return err
		}
		mayBeMadeUp := i >= len(ids) && owner == api.DefaultTenant
		if owner != c.hold.Tenant && !mayBeMadeUp { // The answer is the same whether or not the object exists.
			return fmt.Errorf("%w: tenant %s has not created %.100q through the sidecar: create it again, or send the provider's key",
				api.ErrNotFound, c.hold.Tenant, id)
		}
	}
	return nil
}

// references returns the objects that the body of a call names. A free call can name some, too, such as the items of a conversation.
// sentItems are those that come with their content.
func (c *call) references(ctx context.Context, r *http.Request) (ids, sentItems []string, err error) {
	if !c.buffered {
		if cmp.Or(r.Header.Get("Content-Encoding"), "identity") != "identity" {
			return nil, nil, errEncoded
		}
		c.buffered = true
		if err := c.prompt.fill(r.Body, r.ContentLength); err != nil {
			return nil, nil, err
		}
	}
	var searched bool
	err = c.inTurn(ctx, func() {
		ids, searched = referencesIn(r.Header.Get("Content-Type"), c.prompt.data)
		if c.object.collection == "responses" || c.object.collection == "conversations" {
			var named []string
			named, sentItems = itemsIn(c.prompt.data)
			ids = append(ids, named...)
		}
	})
	switch {
	case err != nil:
		return nil, nil, err
	case !searched:
		return nil, nil, errUnsearchable
	case len(ids)+len(sentItems) > maxReferences:
		return nil, nil, errReferences
	}
	return ids, sentItems, nil
}

// objectKeeper records the objects that a call with the lent credential creates or deletes, and filters the lists that it reads.
type objectKeeper struct{ http.RoundTripper }

func (k objectKeeper) RoundTrip(r *http.Request) (*http.Response, error) {
	c := callOf(r)
	// Only a caller with a key of the provider can create these objects. It may use them with the lent credential afterwards.
	createsStore := r.Method == http.MethodPost &&
		(c.object == objectPath{collection: "vector_stores"} || c.object == objectPath{collection: "containers"})
	if c.lentIn == "" && !createsStore || c.server.opts.Objects == nil {
		return k.RoundTripper.RoundTrip(r)
	}
	if r.Method == http.MethodGet && c.object.collection != "" && c.object.id == "" {
		return k.list(c, r)
	}
	// The objects of the default tenant need no record.
	records := c.hold.Tenant != api.DefaultTenant
	if records && r.Method == http.MethodPost {
		delete(r.Header, "Accept-Encoding") // The transport then decodes the answer.
	}
	answer, err := k.RoundTripper.RoundTrip(r)
	if err != nil || !records || answer.StatusCode >= http.StatusMultipleChoices {
		return answer, err
	}
	switch {
	case r.Method == http.MethodDelete && c.object.rest == "":
		c.logUnrecorded(c.server.opts.Objects.ForgetObject(r.Context(), c.object.id))
	case r.Method == http.MethodPost:
		answer.Body = c.recording(context.WithoutCancel(r.Context()), answer.Body)
	}
	return answer, nil
}

func (c *call) logUnrecorded(err error) {
	if s := c.server; err != nil {
		s.lines.Log(s.opts.API.Logger, slog.LevelError, s.gateway.Now(), "the sidecar cannot record who owns an object at the provider",
			"tenant", c.hold.Tenant, "error", err)
	}
}

// recording returns a body that records each new object before the program learns its ID.
func (c *call) recording(ctx context.Context, body io.ReadCloser) io.ReadCloser {
	recorded := make(map[string]bool)
	// A compaction repeats items of the request, whose IDs the caller has chosen.
	createsItems := c.object == objectPath{collection: "responses"} && !strings.Contains(strings.ToLower(cleanPath(c.route.path)), "/compact")
	found := func(m member) {
		lifetime, isNew := c.object.creates(m)
		if createsItems && m.isOutputItem() {
			lifetime, isNew = storedAnswerLifetime, true
		}
		if isNew && len(recorded) < maxReferences && !recorded[m.value] {
			recorded[m.value] = true
			c.logUnrecorded(c.server.opts.Objects.RecordObject(ctx, strings.ToLower(m.value), c.hold.Tenant, lifetime))
		}
	}
	wants := func(name string) bool {
		namesVideo := name == "requestid" && c.object.collection == "videos" // at xAI
		return name == "id" || name == "fileid" || name == "containerid" || namesVideo
	}
	return &scannedBody{body, memberScanner{wants: wants, found: found}}
}

// creates reports whether a member of an answer is the ID of a new object, and how long its owner has to be known.
func (p objectPath) creates(m member) (lifetime time.Duration, isNew bool) {
	if m.name == "fileid" { // A tool of the model has written a file.
		return 0, true
	}
	if m.name == "containerid" || m.parent == "container" { // A tool of the model has started a container.
		return storedAnswerLifetime, true
	}
	// The events of a stream wrap the response, and a completed upload wraps its file.
	wrapped := m.depth == 2 && (m.parent == "response" || m.parent == "interaction" || m.parent == "file")
	if m.depth != 1 && !wrapped {
		return 0, false
	}
	switch {
	case p.collection == "responses", p.collection == "interactions":
		return storedAnswerLifetime, true
	case p.rest == "/parts":
		return 0, false
	}
	return 0, p.collection != ""
}

type scannedBody struct {
	io.ReadCloser
	scanner memberScanner
}

func (b *scannedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.scanner.scan(p[:n])
	return n, err
}

// list returns the first page of a list that has objects of the caller, without those of others. Clients take an empty page for the
// end of the list.
func (k objectKeeper) list(c *call, r *http.Request) (*http.Response, error) {
	delete(r.Header, "Accept-Encoding")
	for pages := 1; ; pages++ {
		answer, err := k.RoundTripper.RoundTrip(r)
		if err != nil || answer.StatusCode != http.StatusOK {
			return answer, err
		}
		page, err := c.readOwnPage(r.Context(), answer)
		if err != nil {
			return nil, err
		}
		if page.own > 0 || page.cursor == "" || pages == maxListPages {
			answer.Body = io.NopCloser(bytes.NewReader(page.text))
			answer.ContentLength = int64(len(page.text))
			answer.Header.Set("Content-Length", strconv.Itoa(len(page.text)))
			return answer, nil
		}
		r = r.Clone(r.Context())
		query := r.URL.Query()
		query.Set(page.cursorName, page.cursor)
		r.URL.RawQuery = query.Encode()
	}
}

// ownPage is a page of a list after the objects of other tenants were removed.
type ownPage struct {
	text               []byte
	own                int
	cursorName, cursor string // the query parameter for the next page; cursor is empty at the end
}

// listedObject is an element of a list. Google has a name such as files/abc in place of an ID.
type listedObject struct{ ID, Name string }

func (c *call) readOwnPage(ctx context.Context, answer *http.Response) (page ownPage, err error) {
	defer answer.Body.Close()
	whole := c.newBuffer()
	defer whole.release()
	if err := whole.fill(answer.Body, answer.ContentLength); err != nil {
		return page, err
	}
	var members map[string]json.RawMessage
	var paging struct {
		HasMore       bool `json:"has_more"`
		Object        string
		NextPageToken string
	}
	if json.Unmarshal(whole.data, &members) != nil || json.Unmarshal(whole.data, &paging) != nil {
		return page, errNoList
	}
	var last string
	for _, name := range []string{"data", "files"} {
		if members[name] == nil {
			continue
		}
		var all []json.RawMessage
		if json.Unmarshal(members[name], &all) != nil {
			return page, errNoList
		}
		own := []json.RawMessage{}
		var ownIDs []string
		for _, text := range all {
			var o listedObject
			if json.Unmarshal(text, &o) != nil {
				return page, errNoList
			}
			last = cmp.Or(o.ID, strings.TrimPrefix(o.Name, "files/"))
			owner, err := c.server.opts.Objects.ObjectOwner(ctx, strings.ToLower(last))
			if err != nil {
				return page, err
			}
			if owner == c.hold.Tenant {
				own = append(own, text)
				ownIDs = append(ownIDs, last)
			}
		}
		page.own += len(own)
		members[name], _ = json.Marshal(own) // The elements are valid JSON.
		setEnds(members, ownIDs)
	}
	switch {
	case paging.NextPageToken != "":
		page.cursorName = "pageToken"
		page.cursor = paging.NextPageToken
	case paging.HasMore && paging.Object == "list": // OpenAI
		page.cursorName = "after"
		page.cursor = last
	case paging.HasMore: // Anthropic
		page.cursorName = "after_id"
		page.cursor = last
	}
	page.text, err = json.Marshal(members)
	return page, err
}

// setEnds makes first_id and last_id name the objects that are left on a page.
func setEnds(members map[string]json.RawMessage, ids []string) {
	for name, at := range map[string]int{"first_id": 0, "last_id": len(ids) - 1} {
		switch {
		case members[name] == nil:
		case len(ids) == 0:
			members[name] = json.RawMessage("null")
		default:
			members[name], _ = json.Marshal(ids[at]) // A string always has a JSON form.
		}
	}
}
