package reference

import (
	"bytes"
	"compress/gzip"
	"os"
	"regexp"
	"strings"
	"testing"

	yaml "go.yaml.in/yaml/v3"
)

func document(t testing.TB) []byte {
	t.Helper()
	text, err := os.ReadFile("../../../../api/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// TestEverythingIsThere compares the page with the document read in another way.
func TestEverythingIsThere(t *testing.T) {
	page, err := Page(document(t))
	if err != nil {
		t.Fatal(err)
	}
	var doc struct {
		Paths      map[string]map[string]yaml.Node
		Components struct {
			Schemas map[string]struct{ Properties map[string]yaml.Node }
		}
	}
	if err := yaml.Unmarshal(document(t), &doc); err != nil {
		t.Fatal(err)
	}
	html := string(page)
	operations := 0
	for path, item := range doc.Paths {
		for verb, node := range item {
			var op struct {
				ID        string `yaml:"operationId"`
				Responses map[string]yaml.Node
			}
			if verb == "parameters" || verb == "servers" {
				continue
			}
			if err := node.Decode(&op); err != nil {
				t.Fatal(err)
			}
			operations++
			article := part(html, `<article class="card operation" id="`+op.ID+`"`)
			if !strings.Contains(article, ">"+path+"<") || !strings.Contains(article, "curl ") {
				t.Errorf("%s %s has no path or command:\n%.300s", verb, path, article)
			}
			for status := range op.Responses {
				if !strings.Contains(article, ">"+status+"<") {
					t.Errorf("%s: answer %s is missing", op.ID, status)
				}
			}
		}
	}
	for name, s := range doc.Components.Schemas {
		article := part(html, `<article class="card operation" id="schema-`+name+`"`)
		for property := range s.Properties {
			if !strings.Contains(article, "<code>"+property+"</code>") {
				t.Errorf("schema %s lacks %s", name, property)
			}
		}
	}
	for article, want := range map[string]string{
		`id="schema-Denial"`: `with <a href="#schema-Decision">Decision</a>`, `id="schema-By"`: "integer or integer",
		`id="schema-Name"`: "at most 128 characters", `id="schema-RefillRate"`: "above 0, to ", `id="consume"`: `<a href="#schema-Refusal">Refusal</a>`,
	} {
		if !strings.Contains(part(html, article), want) {
			t.Errorf("%s does not say %q", article, want)
		}
	}
	if operations < 60 || len(doc.Components.Schemas) < 100 {
		t.Errorf("only %d operations and %d schemas were looked at", operations, len(doc.Components.Schemas))
	}
}

func part(html, begin string) string {
	_, rest, _ := strings.Cut(html, begin)
	article, _, _ := strings.Cut(rest, "</article>")
	return article
}

func TestLinksOfThePageLeadSomewhere(t *testing.T) {
	page, err := Page(document(t))
	if err != nil {
		t.Fatal(err)
	}
	ids := make(map[string]int)
	for _, m := range regexp.MustCompile(` id="([^"]+)"`).FindAllSubmatch(page, -1) {
		ids[string(m[1])]++
	}
	for id, n := range ids {
		if n > 1 {
			t.Errorf("%d things are called %s", n, id)
		}
	}
	for _, m := range regexp.MustCompile(`href="#([^"]+)"`).FindAllSubmatch(page, -1) {
		if ids[string(m[1])] == 0 {
			t.Errorf("a link leads to #%s, which is not there", m[1])
		}
	}
	if found := regexp.MustCompile(`(?i)<script>|<style|\son[a-z]+=|\sstyle=`).Find(page); found != nil {
		t.Errorf("the page's policy forbids %s", found)
	}
	var packed bytes.Buffer
	zip := gzip.NewWriter(&packed)
	_, _ = zip.Write(page)
	_ = zip.Close()
	t.Logf("%d bytes, %d packed", len(page), packed.Len())
	if packed.Len() > 100<<10 {
		t.Errorf("%d bytes packed", packed.Len())
	}
}

func TestWhatADocumentMayLack(t *testing.T) {
	const head = "servers: [{url: 'http://h'}]\ntags: [{name: a}]\n"
	for name, c := range map[string]struct{ text, fault string }{
		"not YAML":          {"\t{", "reference"},
		"not a mapping":     {head + "paths: [1]", "mapping"},
		"no server":         {"info: {title: x}", "server"},
		"a lost schema":     {head + "paths: {/x: {get: {operationId: x, tags: [a], responses: {'200': {$ref: '#/components/responses/Gone'}}}}}", "leads nowhere"},
		"a foreign one":     {head + "paths: {/x: {get: {operationId: x, tags: [a], parameters: [{$ref: 'other.yaml'}]}}}", "not one to parameters"},
		"an unknown tag":    {head + "paths: {/x: {get: {operationId: x, tags: [b]}}}", "nobody tells"},
		"no tag":            {head + "paths: {/x: {get: {operationId: x}}}", "no tag"},
		"no example":        {head + "paths: {'/x/{y}': {get: {operationId: x, tags: [a], parameters: [{name: y, in: path, required: true}]}}}", "no example"},
		"nothing is absent": {head + "paths: {/x: {get: {operationId: x, tags: [a], summary: 'a <b> `c`'}}}", ""},
	} {
		page, err := Page([]byte(c.text))
		if c.fault == "" {
			if err != nil || !bytes.Contains(page, []byte("a &lt;b&gt; <code>c</code>")) {
				t.Errorf("%s: %v\n%s", name, err, page)
			}
			continue
		}
		if err == nil || !strings.Contains(err.Error(), c.fault) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestCommands(t *testing.T) {
	for want, e := range map[string]Example{
		"curl 'http://h/x'":              {Method: "GET", Server: "http://h", Path: "/x"},
		"curl -X DELETE 'http://h/x'":    {Method: "DELETE", Server: "http://h", Path: "/x"},
		"curl -X POST 'http://h/x'":      {Method: "POST", Server: "http://h", Path: "/x"},
		`curl -X PUT 'http://h/it'\''s'`: {Method: "PUT", Server: "http://h", Path: "/it's"},
		"curl 'http://h/x' \\\n  -H 'Content-Type: text/plain' \\\n  -d 'y'": {Method: "POST", Server: "http://h", Path: "/x", Type: "text/plain", Body: "y"},
	} {
		if got := e.Curl(); got != want {
			t.Errorf("%s\nwant %s", got, want)
		}
	}
}
