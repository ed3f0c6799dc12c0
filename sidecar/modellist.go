package sidecar

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// ModelFilter is a Limiter that knows the allow lists. The sidecar then shows each agent only the models that it may call.
type ModelFilter interface {
	// PermittedModels returns the test for the models of a provider, or nil if the agent may call all.
	PermittedModels(tenant, agent, provider string) func(model string) bool
}

// modelFilter returns the test for the answer to a request, or nil unless that is a list of models for an agent with an allow list.
func (c *call) modelFilter(r *http.Request) func(model string) bool {
	filter, knowsLists := c.server.opts.Limiter.(ModelFilter)
	if r.Method != http.MethodGet || !knowsLists || c.to.service || !strings.HasSuffix(cleanPath(c.route.path), "/models") {
		return nil
	}
	return filter.PermittedModels(c.hold.Tenant, c.hold.Agent, cmp.Or(c.to.dialect.host, c.to.name))
}

// filterModels removes the models from a list that its agent may not call. It leaves every other answer as it is.
func (c *call) filterModels(r *http.Response) error {
	if c.permitsModel == nil || r.StatusCode != http.StatusOK {
		return nil
	}
	whole := c.newBuffer()
	defer whole.release()
	if err := whole.fill(r.Body, r.ContentLength); err != nil {
		return err
	}
	_ = r.Body.Close() // all was read
	body := withoutModels(whole.data, func(model string) bool { return !c.permitsModel(model) })
	r.Body = io.NopCloser(bytes.NewReader(body))
	r.ContentLength = int64(len(body))
	r.Header.Set("Content-Length", strconv.Itoa(len(body)))
	r.Header.Del("Etag")
	return nil
}

// withoutModels removes models from the list "data" of OpenAI and Anthropic, or from the list "models" of Gemini and Codex.
func withoutModels(body []byte, isRefused func(model string) bool) []byte {
	var answer map[string]json.RawMessage
	if json.Unmarshal(body, &answer) != nil || answer == nil {
		return body
	}
	for _, member := range [...]string{"data", "models"} {
		var list []json.RawMessage
		if json.Unmarshal(answer[member], &list) != nil {
			continue
		}
		list = slices.DeleteFunc(list, func(item json.RawMessage) bool {
			var model struct{ ID, Slug, Name string }
			return json.Unmarshal(item, &model) == nil && isRefused(cmp.Or(model.ID, model.Slug, model.Name))
		})
		answer[member], _ = json.Marshal(list) // it was valid JSON
	}
	filtered, _ := json.Marshal(answer) // so was this
	return filtered
}
