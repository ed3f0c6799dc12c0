package reference

import (
	"bytes"
	"cmp"
	"fmt"
	"html"
	"html/template"
	"strings"
)

// markup writes the page. It uses no templates, because they call methods by name: the linker would then keep every exported
// method of the program, which makes the binary a seventh larger.
type markup struct{ bytes.Buffer }

// add formats like fmt.Printf, and escapes each argument of type string. Arguments of type template.HTML are escaped already.
func (m *markup) add(format string, args ...any) {
	for i, arg := range args {
		if plain, ok := arg.(string); ok {
			args[i] = html.EscapeString(plain)
		}
	}
	fmt.Fprintf(m, format, args...)
}

// addUnlessEmpty is add for a part with one optional argument.
func (m *markup) addUnlessEmpty(format string, arg any) {
	if fmt.Sprint(arg) != "" {
		m.add(format, arg)
	}
}

const head = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>API reference · %s</title>
<link rel="icon" href="icon.svg" type="image/svg+xml">
<link rel="stylesheet" href="css/base.css">
<link rel="stylesheet" href="css/shell.css">
<link rel="stylesheet" href="css/parts.css">
<link rel="stylesheet" href="css/reference.css">
<script src="js/theme.js"></script>
<script type="module" src="js/reference.js"></script>
</head>
<body>
<div class="shell reference">
<a class="skip" href="#main">Skip to the page</a>
<nav class="side" aria-label="Operations">
<a class="brand" href="./"><img src="icon.svg" alt="">clawd</a>
<div class="search find" hidden><input type="search" data-search aria-label="Find an operation or a schema" placeholder="Find…" spellcheck="false" autocomplete="off"></div>
`

const introduction = `<div class="names"><p class="group"><a href="#schemas">schemas</a></p></div>
</nav>
<header class="top"><div class="where"><a href="./">Console</a></div><span class="spring"></span><a href="../openapi.yaml">openapi.yaml</a></header>
<main id="main" tabindex="-1">
<div class="page-head"><div><h1>API reference</h1><p class="soft">%s Version %s.</p></div></div>
<section class="card prose"><div class="body">%s
<p>The commands are for a node on this machine without API keys. With keys, add <code>-H "Authorization: Bearer $CLAWD_API_KEY"</code>.</p></div></section>
`

func (m *markup) page(v *view) {
	m.add(head, v.Title)
	for _, g := range v.Groups {
		m.add(`<div class="names"><p class="group" id="in-%[1]s">%[1]s</p><ul aria-labelledby="in-%[1]s">`, g.Name)
		for i := range g.Operations {
			o := &g.Operations[i]
			m.add(`<li data-for="%[1]s"><a href="#%[1]s"><span class="verb %[2]s">%[3]s</span><span>%[4]s</span></a></li>`,
				o.ID, strings.ToLower(o.Method), o.Method, breakable(o.Path))
		}
		m.add("</ul></div>\n")
	}
	m.add(introduction, v.Summary, v.Version, text(v.Description))
	for _, g := range v.Groups {
		m.add(`<section class="group-of" id="%[1]s"><h2>%[1]s</h2><div class="prose soft">%[2]s</div>`, g.Name, text(g.Description))
		for i := range g.Operations {
			m.operation(&g.Operations[i])
		}
		m.add("</section>\n")
	}
	m.add(`<section class="group-of" id="schemas"><h2>schemas</h2>`)
	for i := range v.Schemas {
		m.schema(&v.Schemas[i])
	}
	m.add("</section>\n</main>\n</div>\n</body>\n</html>\n")
}

func (m *markup) operation(o *call) {
	words := strings.ToLower(strings.Join([]string{o.Method, o.Path, o.Summary, o.ID}, " "))
	m.add(`<article class="card operation" id="%s" data-words="%s">`, o.ID, words)
	m.add(`<header><h3><span class="verb %s">%s</span> <a class="path" href="#%s">%s</a></h3></header>`,
		strings.ToLower(o.Method), o.Method, o.ID, o.Path)
	m.add(`<div class="body"><p class="sum">%s</p>`, line(o.Summary))
	m.addUnlessEmpty(`<div class="prose">%s</div>`, text(o.Description))
	m.add(`<div class="command"><pre class="snippet" tabindex="0" aria-label="Example command">%s</pre></div>`, o.Example.Curl())
	if len(o.Parameters) > 0 {
		m.add(`<h4>Parameters</h4><div class="scroll" tabindex="0" role="region" aria-label="Parameters of %s">`, o.ID)
		m.beginTable("Name", "In", "Type", "Meaning")
		for i := range o.Parameters {
			m.field(&o.Parameters[i].row, o.Parameters[i].In)
		}
		m.add(endOfTable)
	}
	if o.Body != nil {
		m.body(o.Body)
	}
	m.add(`<h4>Responses</h4><div class="scroll" tabindex="0" role="region" aria-label="Responses of %s">`, o.ID)
	m.beginTable("Status", "Meaning", "Body")
	for _, a := range o.Answers {
		m.add(`<tr><th scope="row"><span class="badge %s">%s</span></th><td>%s`, statusTone(a.Status), a.Status, line(a.Text))
		m.addUnlessEmpty(` <small class="soft">Headers: %s</small>`, codes(a.Headers))
		m.add("</td><td>%s</td></tr>\n", cmp.Or(a.Type, codes(a.Kinds)))
	}
	m.add(endOfTable + "</div></article>\n")
}

func (m *markup) body(b *content) {
	m.add("<h4>Body</h4><p>")
	m.addUnlessEmpty("%s, ", b.Type)
	m.add("%s", codes(b.Kinds))
	if !b.Required {
		m.add(", optional")
	}
	m.add(".")
	m.addUnlessEmpty(" %s", line(b.Text))
	m.add("</p>")
	m.fields(b.Rows)
}

func (m *markup) schema(s *shape) {
	m.add(`<article class="card operation" id="schema-%s" data-words="%s">`, s.Name, strings.ToLower(s.Name))
	m.add(`<header><h3><a class="path" href="#schema-%[1]s">%[1]s</a></h3></header><div class="body">`, s.Name)
	m.addUnlessEmpty(`<div class="prose">%s</div>`, text(s.Text))
	m.add(`<p class="soft">%s`, s.Type)
	m.addUnlessEmpty("; %s", s.Limits)
	m.addUnlessEmpty("; like <code>%s</code>", s.Pattern)
	m.add("</p>")
	m.fields(s.Rows)
	m.add("</div></article>\n")
}

func (m *markup) fields(rows []row) {
	if len(rows) == 0 {
		return
	}
	m.add(`<div class="scroll" tabindex="0">`)
	m.beginTable("Field", "Type", "Meaning")
	for i := range rows {
		m.field(&rows[i], "")
	}
	m.add(endOfTable)
}

// field writes the row of a field, or of a parameter with its location.
func (m *markup) field(r *row, location string) {
	m.add(`<tr><th scope="row"><code>%s</code>`, r.Name)
	if r.Required {
		m.add(` <span class="must">required</span>`)
	}
	m.add("</th>")
	m.addUnlessEmpty("<td>%s</td>", location)
	m.add("<td>%s", r.Type)
	m.addUnlessEmpty(` <small class="soft">%s</small>`, r.Limits)
	m.add("</td><td>%s</td></tr>\n", line(r.Text))
}

const endOfTable = "</tbody></table></div>"

func (m *markup) beginTable(columns ...string) {
	m.add("<table><thead><tr>")
	for _, name := range columns {
		m.add(`<th scope="col">%s</th>`, name)
	}
	m.add("</tr></thead><tbody>\n")
}

// codes returns a list of names, each as code.
func codes(names []string) template.HTML {
	var m markup
	for i, name := range names {
		if i > 0 {
			m.add(", ")
		}
		m.add("<code>%s</code>", name)
	}
	return template.HTML(m.String()) //nolint:gosec // escaped by add
}
