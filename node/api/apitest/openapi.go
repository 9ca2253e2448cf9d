package apitest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// Object is a JSON object in the OpenAPI document.
type Object = map[string]any

// description holds the OpenAPI document and the schemas that it was built from.
type description struct {
	Document Object
	Schemas  *schemas
}

// OpenAPI returns the description of all routes in the route table.
var OpenAPI = sync.OnceValue(func() description {
	s := &schemas{Components: Object{}, types: map[string]reflect.Type{}, uses: map[reflect.Type]int{}, comments: comments()}
	paths, tags := Object{}, []Object{}
	for _, sec := range api.Sections {
		tags = append(tags, Object{"name": sec.Title})
		for _, r := range sec.Routes {
			path := strings.ReplaceAll(r.Path, "...", "")
			if paths[path] == nil {
				paths[path] = Object{}
			}
			paths[path].(Object)[strings.ToLower(r.Method)] = s.operation(r, sec.Title)
		}
	}
	s.complete = true
	return description{Schemas: s, Document: Object{
		"openapi": "3.1.0",
		"info": Object{"title": "Coflux", "version": base.FullVersion, "license": Object{"name": "Apache-2.0", "identifier": "Apache-2.0"},
			"description": "The HTTP API that every node serves. See /docs/http for the documentation."},
		"servers":  []Object{{"url": "/"}},
		"security": []Object{{"token": []string{}}, {}}, // the empty requirement is for a mesh that needs no tokens
		"tags":     tags,
		"paths":    paths,
		"components": Object{"schemas": s.Components, "securitySchemes": Object{"token": Object{"type": "http", "scheme": "bearer"}}, "parameters": Object{"project": Object{"name": "X-Project", "in": "header", "schema": Object{"type": "string"},
			"description": "The project to use. Defaults to the node's own project."}}},
	}}
})

var wildcard = regexp.MustCompile(`\{(\w+)(\.\.\.)?\}`)

func (s *schemas) operation(r api.Route, tag string) Object {
	op := Object{"operationId": operationID(r), "tags": []string{tag}, "summary": sentence(r.Summary), "x-role": r.Required.Role}
	if r.Notes != "" {
		op["description"] = r.Notes
	}
	parameters := []Object{}
	for _, m := range wildcard.FindAllStringSubmatch(r.Path, -1) {
		parameters = append(parameters, Object{"name": m[1], "in": "path", "required": true, "schema": Object{"type": "string"}})
	}
	if r.Query != nil {
		fields := s.fields(reflect.TypeOf(r.Query))
		for _, f := range fields {
			schema := maps.Clone(f.Schema)
			delete(schema, "description")
			p := Object{"name": f.Name, "in": "query", "schema": schema}
			if f.Required {
				p["required"] = true
			}
			if text := f.Schema["description"]; text != nil {
				p["description"] = text
			}
			parameters = append(parameters, p)
		}
	}
	if r.Required == base.PermOpen {
		op["security"] = []Object{}
	} else {
		parameters = append(parameters, Object{"$ref": "#/components/parameters/project"})
	}
	if len(parameters) > 0 {
		op["parameters"] = parameters
	}
	if r.Body != nil {
		s.inRequest = true
		op["requestBody"] = Object{"required": true, "content": s.content(r.Body)}
		s.inRequest = false
	}
	op["responses"] = s.responses(r)
	return op
}

func (s *schemas) responses(r api.Route) Object {
	refusal := Object{"description": "The request was refused or failed.", "content": Object{"application/json": Object{"schema": s.schemaFor(reflect.TypeFor[apitype.Error]())}}}
	switch {
	case r.Reply == nil:
		return Object{"204": Object{"description": "Success."}, "default": refusal}
	case r.Reply == api.Content(""):
		return Object{"200": Object{"description": "The resource exists."}, "default": Object{"description": "The resource does not exist or is currently unavailable."}}
	case r.Reply == api.Content("websocket"):
		return Object{"101": Object{"description": "The connection is upgraded to a WebSocket."}, "default": refusal}
	}
	body := s.content(r.Reply)
	if r.Events != nil {
		body["text/event-stream"] = Object{"schema": Object{"type": "string", "contentMediaType": "application/json", "description": "The data of each event matches this schema.",
			"contentSchema": s.schemaFor(reflect.TypeOf(r.Events))}}
	}
	return Object{"200": Object{"description": "Success.", "content": body}, "default": refusal}
}

func (s *schemas) content(value any) Object {
	if mediaType, ok := value.(api.Content); ok {
		return Object{string(mediaType): Object{"schema": Object{}}}
	}
	return Object{"application/json": Object{"schema": s.schemaFor(reflect.TypeOf(value))}}
}

// operationID returns the name that generated clients use, such as submit_workflow or
// get_topics_workspaces.
func operationID(r api.Route) string {
	name := strings.TrimPrefix(r.Path, "/api/")
	if name == r.Path {
		name = strings.ToLower(r.Method) + r.Path
	}
	return strings.ReplaceAll(strings.Trim(regexp.MustCompile(`[^a-z_]+`).ReplaceAllString(name, "_"), "_"), "__", "_")
}

// sentence capitalizes text, unless it starts with a name, and ends it with a period.
func sentence(text string) string {
	if text = strings.TrimSpace(text); text == "" {
		return ""
	}
	if word, _, _ := strings.Cut(text, " "); strings.ToLower(word) == word {
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	return strings.TrimSuffix(text, ".") + "."
}

// schemas generates a JSON Schema for each type, and a component for each named struct.
type schemas struct {
	Components Object
	types      map[string]reflect.Type // by component name
	uses       map[reflect.Type]int
	inRequest  bool              // building request schemas, whose optional fields may be null
	complete   bool              // the document is complete
	comments   map[string]string // field comments, by package.Type.Field
}

// SourceFiles returns the Go files that match a pattern below the directory node, without tests. It
// finds them from node/api and from its subjects.
func SourceFiles(pattern string) []string {
	files := findSourceFiles(pattern)
	if len(files) == 0 {
		panic("no source file matches " + pattern)
	}
	return files
}

func findSourceFiles(pattern string) []string {
	for _, dir := range []string{"..", "../.."} {
		if files, _ := filepath.Glob(filepath.Join(dir, pattern)); len(files) > 0 {
			return slices.DeleteFunc(files, func(file string) bool { return strings.HasSuffix(file, "_test.go") })
		}
	}
	return nil
}

// comments returns the comments on the struct fields in the API's packages and in apitype. Fuzz
// targets run outside the repository, and get none.
func comments() map[string]string {
	out := map[string]string{}
	for _, file := range slices.Concat(findSourceFiles("api/*/*.go"), findSourceFiles("apitype/*.go")) {
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments)
		if err != nil {
			panic(err)
		}
		ast.Inspect(parsed, func(n ast.Node) bool {
			spec, ok := n.(*ast.TypeSpec)
			if !ok {
				return true
			}
			if fields, ok := spec.Type.(*ast.StructType); ok {
				for _, f := range fields.Fields.List {
					for _, name := range f.Names {
						out[parsed.Name.Name+"."+spec.Name.Name+"."+name.Name] = strings.Join(strings.Fields(cmp.Or(f.Doc.Text(), f.Comment.Text())), " ")
					}
				}
			}
			return true
		})
	}
	return out
}

// FieldsOf returns the fields of the type that describes a query or a body.
func FieldsOf(value any) []Field {
	if t := reflect.TypeOf(value); value != nil && t.Kind() == reflect.Struct {
		return OpenAPI().Schemas.fields(t)
	}
	return nil
}

type Field struct {
	Name     string
	Required bool
	Schema   Object
}

// fields returns the fields of a struct as they appear in JSON, including the fields of embedded
// structs.
func (s *schemas) fields(t reflect.Type) (out []Field) {
	for i := range t.NumField() {
		f := t.Field(i)
		tag, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Anonymous && tag == "":
			out = append(out, s.fields(f.Type)...)
			continue
		case tag == "-" || !f.IsExported():
			continue
		case tag == "":
			panic(t.Name() + "." + f.Name + " has no JSON name")
		}
		key := t.Name() + "." + f.Name
		if other, ok := typeOverrides[key]; ok {
			f.Type = reflect.TypeOf(other)
		}
		schema := s.schemaFor(f.Type)
		if u, ok := Unions[key]; ok {
			schema = s.union(f.Type, u)
			if f.Type.Kind() == reflect.Interface {
				schema = nullable(schema)
			}
		}
		omit := options != ""
		switch {
		case omit && f.Type.Kind() == reflect.Pointer:
			schema = s.schemaFor(f.Type.Elem()) // omitted rather than null
		case slices.Contains(nullableLists, key):
			schema = nullable(schema)
		}
		if omit && s.inRequest {
			schema = nullable(schema)
		}
		if text := s.comments[t.String()+"."+f.Name]; text != "" {
			schema = maps.Clone(schema)
			schema["description"] = sentence(withJSONNames(text, t))
		}
		for _, name := range []string{"since", "feature"} {
			if value := f.Tag.Get(name); value != "" {
				schema = maps.Clone(schema)
				schema["x-"+name] = value
			}
		}
		out = append(out, Field{tag, !omit, schema})
	}
	return out
}

// withJSONNames replaces Go field names at the start of a comment's sentences with their JSON
// names.
func withJSONNames(text string, t reflect.Type) string {
	for i := range t.NumField() {
		f := t.Field(i)
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
			text = regexp.MustCompile(`(^|[.:;,] )`+f.Name+`\b`).ReplaceAllString(text, "${1}`"+name+"`")
		}
	}
	return strings.NewReplacer(" nil", " null", " ms", " milliseconds").Replace(" " + text)[1:]
}

func (s *schemas) schemaFor(t reflect.Type) Object {
	switch t {
	case reflect.TypeFor[json.RawMessage]():
		return Object{}
	case reflect.TypeFor[apitype.TagValues]():
		return Object{"description": "One value, true, false, or several values.", "anyOf": []Object{{"type": "string"}, {"type": "boolean"}, {"type": "array", "items": Object{"type": "string"}}}}
	case reflect.TypeFor[apitype.Argument]():
		return Object{"title": `["json", TEXT]`, "description": "TEXT is the argument as JSON.", "type": "array", "items": Object{"type": "string"}, "minItems": 2, "maxItems": 2}
	}
	switch t.Kind() {
	case reflect.Pointer:
		return nullable(s.schemaFor(t.Elem()))
	case reflect.Interface:
		return Object{}
	case reflect.String:
		return Object{"type": "string"}
	case reflect.Bool:
		return Object{"type": "boolean"}
	case reflect.Float64:
		return Object{"type": "number"}
	case reflect.Int, reflect.Int64, reflect.Uint64:
		return Object{"type": "integer"}
	case reflect.Slice:
		return Object{"type": "array", "items": s.element(t.Elem())}
	case reflect.Map:
		return Object{"type": "object", "additionalProperties": s.element(t.Elem())}
	case reflect.Struct:
		return s.component(t)
	}
	panic("no schema for " + t.String())
}

// element returns the schema for the elements of a list or a map. Struct elements are never null.
func (s *schemas) element(t reflect.Type) Object {
	if t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.Struct {
		t = t.Elem()
	}
	return s.schemaFor(t)
}

func nullable(schema Object) Object {
	if kind, ok := schema["type"].(string); ok {
		schema = maps.Clone(schema)
		schema["type"] = []string{kind, "null"}
		return schema
	}
	if len(schema) == 0 {
		return schema
	}
	return Object{"anyOf": []Object{schema, {"type": "null"}}}
}

// component returns a reference to the schema of a struct, and creates the schema on first use.
func (s *schemas) component(t reflect.Type) Object {
	name := cmp.Or(releasedSchemaNames[t.Name()], strings.Replace(strings.TrimSuffix(t.Name(), "Doc"), "Request", "Body", 1))
	if name == "" || name == "ResumeBody" { // it was released without a name
		return s.structSchema(t)
	}
	name = strings.ToUpper(name[:1]) + name[1:]
	if other := s.types[name]; other != nil && other != t {
		panic(fmt.Sprintf("%s and %s have the same name in the OpenAPI document: rename one", other, t))
	}
	if s.types[name] == nil {
		s.types[name] = t // registered before its fields, which may refer to it
		s.Components[name] = s.structSchema(t)
	}
	if !s.complete {
		s.uses[t]++
	}
	return Object{"$ref": "#/components/schemas/" + name}
}

func (s *schemas) structSchema(t reflect.Type) Object {
	properties, required := Object{}, []string{}
	for _, f := range s.fields(t) {
		properties[f.Name] = f.Schema
		if f.Required {
			required = append(required, f.Name)
		}
	}
	out := Object{"type": "object", "properties": properties}
	if len(required) > 0 {
		out["required"] = required
	}
	return out
}

// union returns a schema with the alternatives of u, for a field of type any or a list or map of
// any.
func (s *schemas) union(t reflect.Type, u union) Object {
	switch t.Kind() {
	case reflect.Slice:
		return Object{"type": "array", "items": s.union(t.Elem(), u)}
	case reflect.Map:
		return Object{"type": "object", "additionalProperties": s.union(t.Elem(), u)}
	}
	if s.Components[u.name] == nil {
		s.Components[u.name] = Object{} // registered before its alternatives, which may refer to it
		var variants []Object
		for _, f := range u.Variants {
			variants = append(variants, s.schemaFor(reflect.TypeOf(f)))
		}
		s.Components[u.name] = Object{"anyOf": variants}
	}
	return Object{"$ref": "#/components/schemas/" + u.name}
}

// RouteNamed returns the route with a name such as "GET /healthz", or nil.
func RouteNamed(name string) *api.Route {
	if i := slices.IndexFunc(api.Routes, func(r api.Route) bool { return r.Name() == name }); i >= 0 {
		return &api.Routes[i]
	}
	return nil
}
