package apitest

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
)

const pageHead = `# HTTP API

Every node serves this API on its HTTP port, 7777 by default. Every node also serves a machine-readable OpenAPI 3.1 description at
[/openapi.json](openapi.json), from which you can generate clients.

` + "```sh" + `
curl http://localhost:7777/topics/workspaces                        # the workspace ID: {"Wb3k": {"name": "default", ...}}
curl http://localhost:7777/api/submit_workflow -H 'Content-Type: application/json' \
     -d '{"workspaceId": "Wb3k", "module": "shop.flows", "target": "ship", "arguments": [["json", "7"]]}'
curl 'http://localhost:7777/api/await_run?workspaceId=Wb3k&runId=RUN'  # its result
` + "```" + `

* **Bodies** are JSON objects, sent with ` + "`Content-Type: application/json`" + `. Timestamps are in milliseconds since the Unix epoch, and durations are in milliseconds.
* **Size limits**: a JSON body can be at most 1 MiB, except that a [state](caching.md#state-between-runs) can be 16 MiB, in a body of up to 32 MiB. An uploaded file or blob
  can be 5 GiB. A larger request gets status 413. The same limits apply to the CLI, the web UI and the Go client. The Python client uploads large values as blobs.
* **Writes** are safe to retry if they include a ` + "`requestId`" + `: within ten minutes, the mesh applies each write only once. The ID is a
  [ULID](https://github.com/ulid/spec), for which most languages have a library. Generate a new ID for each write. An [error](#errors) does not always mean
  that nothing was written.
* **Reads** reflect every previously acknowledged write, whichever node handled it. Without a quorum (a majority of the voting nodes), reads are refused
  unless they specify ` + "`?consistency=stale`" + `. The metrics that executions record are delivered in the background: their points and definitions can arrive
  seconds after a run has finished.
* **Live updates**: on endpoints that support them, a request with ` + "`Accept: text/event-stream`" + ` receives the current state and then each change, as server-sent events.
* **Authentication**: if the mesh requires tokens, send one with each request, as ` + "`Authorization: Bearer TOKEN`" + `. Each endpoint below lists the role that it requires.
* **Projects**: the ` + "`X-Project`" + ` header selects the project. The default is the node's own project.
* **Compression**: documents are compressed if the request has ` + "`Accept-Encoding: gzip`" + `, unless they are small. With curl, add ` + "`--compressed`" + `.
* **Unknown fields**: POST endpoints refuse unknown fields and query parameters with 400, except for webhooks. They also refuse a filter that is null or an empty string,
  such as ` + "`workflow`" + ` or ` + "`runIds`" + `: omit it to select everything.
* **Older nodes**: reads ignore unknown parameters. To make a node refuse such a request instead, use a header to list the fields that
  are newer than the endpoint: ` + "`X-API-Version: 0.11; requires=labels.*,priority`" + `. A node that does not support one of them returns 409 with ` + "`upgrade_needed`" + `.
  The CLI and the Go and Python clients do this for you.
* **Downgrades**: a write that rules out [a downgrade](upgrading.md#downgrades-and-mixed-versions) has the response header ` + "`Coflux-Downgrade-Ended`" + `, with the reason. To have it
  refused with 409 and ` + "`would_end_downgrade`" + ` instead, send ` + "`Coflux-Keep-Downgrade: true`" + `.
* **Browsers**: cross-origin requests are refused unless the node was started with ` + "`--allow-origin`" + `.

`

// explainedFields lists the fields that the introduction in pageHead explains.
var explainedFields = []string{"consistency", "requestId"}

const errorsHead = `## Errors

**A write that fails may still be applied**, for example if the leader loses its majority while it replicates the write. The error says so:

| response to a write | meaning | what to do |
|---|---|---|
| ` + "`outcome: unknown`" + `, with any status | it may have been applied, or may be applied later | retry with the error's ` + "`requestId`" + `. If there is none, check first |
| ` + "`outcome: not_applied`" + `, or a 4xx status without ` + "`outcome`" + ` | it was refused and changed nothing | fix the cause, and retry |
| no response, or a 5xx status without ` + "`outcome`" + `, as from a proxy | unknown | retry with the ` + "`requestId`" + ` that you sent |

A response describes only its own request: if a retry is refused, the outcome of the first attempt is still unknown. After ten minutes, a retry can be
refused with ` + "`expired`" + `. Check whether the write was applied before you use a new ID. Uploads are always safe to repeat, and
[webhooks](webhooks.md#response-status-codes) have their own rules.

A node whose disk is nearly full refuses uploads with ` + "`disk_full`" + `, and so does the mesh for new runs if most voters are in that state. If their disks fill up
completely, the error is ` + "`no_quorum`, and `details.fullDisks`" + ` names those nodes.

An error has a status of 400 or higher, and this body:

`

// Markdown returns the human-readable HTTP reference.
func (r description) Markdown() string {
	out := &strings.Builder{}
	out.WriteString(pageHead)
	for _, sec := range api.Sections {
		fmt.Fprintf(out, "## %s\n\n", sec.Title)
		for _, e := range sec.Routes {
			r.route(out, e)
		}
	}
	out.WriteString(errorsHead)
	r.fields(out, reflect.TypeFor[apitype.Error]())
	byStatus := map[int][]string{}
	for code, status := range base.Statuses {
		byStatus[status] = append(byStatus[status], "`"+code+"`")
	}
	out.WriteString("\n| status | codes |\n|---|---|\n")
	for _, status := range slices.Sorted(maps.Keys(byStatus)) {
		slices.Sort(byStatus[status])
		fmt.Fprintf(out, "| %d | %s |\n", status, strings.Join(byStatus[status], ", "))
	}
	out.WriteString("\n## Documents\n\nThese types appear in the requests and responses above.\n")
	for _, name := range slices.Sorted(maps.Keys(r.Schemas.Components)) {
		switch t := r.Schemas.types[name]; {
		case t == nil:
			fmt.Fprintf(out, "\n### %s\n\nOne of: %s.\n", name, describeSchema(r.Schemas.Components[name].(Object)))
		case !r.isInlined(t):
			fmt.Fprintf(out, "\n### %s\n\n", name)
			r.fields(out, t)
		}
	}
	return out.String()
}

// isInlined reports whether a type is documented inline, under the only route that uses it.
func (r description) isInlined(t reflect.Type) bool {
	return t == reflect.TypeFor[apitype.Error]() || t == reflect.TypeFor[apitype.ResumeRequest]() || r.Schemas.uses[t] == 1 && slices.ContainsFunc(api.Routes, func(e api.Route) bool {
		return reflect.TypeOf(e.Body) == t || reflect.TypeOf(e.Reply) == t
	})
}

func (r description) route(out *strings.Builder, e api.Route) {
	fmt.Fprintf(out, "### %s %s\n\n%s", e.Method, strings.ReplaceAll(e.Path, "...", ""), sentence(e.Summary))
	switch {
	case e.Required == base.PermSuper:
		out.WriteString(" Requires the super token.")
	case e.Required.MeshWide:
		fmt.Fprintf(out, " Requires the `%s` role for all workspaces.", e.Required.Role)
	case e.Required != base.PermOpen:
		fmt.Fprintf(out, " Requires the `%s` role.", e.Required.Role)
	}
	out.WriteString(strings.TrimRight(" "+e.Notes, " ") + "\n\n")
	if e.Query != nil {
		out.WriteString("Parameters:\n\n")
		r.fields(out, reflect.TypeOf(e.Query))
		out.WriteString("\n")
	}
	r.body(out, "Body", e.Body)
	r.body(out, "Response", e.Reply)
	if e.Events != nil {
		fmt.Fprintf(out, "Live updates: each event contains %s.\n\n", describeSchema(r.Schemas.schemaFor(reflect.TypeOf(e.Events))))
	}
}

func (r description) body(out *strings.Builder, title string, value any) {
	t := reflect.TypeOf(value)
	mediaType, raw := value.(api.Content)
	switch {
	case value == nil || mediaType == "" && raw || mediaType == "websocket":
	case raw:
		fmt.Fprintf(out, "%s: `%s`.\n\n", title, mediaType)
	case t.Kind() != reflect.Struct || t.Name() != "" && !r.isInlined(t):
		fmt.Fprintf(out, "%s: %s.\n\n", title, describeSchema(r.Schemas.schemaFor(t)))
	case t.NumField() == 0:
		fmt.Fprintf(out, "%s: `{}`.\n\n", title)
	default:
		fmt.Fprintf(out, "%s:\n\n", title)
		r.fields(out, t)
		out.WriteString("\n")
	}
}

// fields writes the fields of a struct in declaration order.
func (r description) fields(out *strings.Builder, t reflect.Type) {
	for _, f := range r.Schemas.fields(t) {
		fmt.Fprintf(out, "* `%s`: %s", f.Name, describeSchema(f.Schema))
		if !f.Required {
			out.WriteString(", optional")
		}
		if text, ok := f.Schema["description"].(string); ok && !slices.Contains(explainedFields, f.Name) {
			out.WriteString(". " + text)
		}
		out.WriteString("\n")
	}
}

// describeSchema returns a human-readable description of a schema's type.
func describeSchema(schema Object) string {
	if ref, ok := schema["$ref"].(string); ok {
		name := ref[strings.LastIndexByte(ref, '/')+1:]
		if name == "Error" { // errorsHead describes it
			return "[Error](#errors)"
		}
		return fmt.Sprintf("[%s](#%s)", name, strings.ToLower(name))
	}
	if title, ok := schema["title"].(string); ok {
		return "`" + title + "`"
	}
	if variants, ok := schema["anyOf"].([]Object); ok {
		var names []string
		for _, f := range variants {
			names = append(names, describeSchema(f))
		}
		return strings.Join(names, " or ")
	}
	kind, null := schema["type"], ""
	if kinds, ok := kind.([]string); ok {
		kind, null = kinds[0], " or null"
	}
	switch {
	case kind == nil:
		return "any JSON"
	case kind == "array":
		return "list of " + describeSchema(schema["items"].(Object)) + null
	case kind == "object" && schema["additionalProperties"] != nil:
		return "object whose values are " + describeSchema(schema["additionalProperties"].(Object)) + null
	}
	return fmt.Sprint(kind) + null
}
