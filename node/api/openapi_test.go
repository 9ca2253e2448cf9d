package api

import (
	"bytes"
	"cmp"
	"context"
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
	"testing"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/docs/reference"
	"github.com/getkin/kin-openapi/openapi3"
)

// object is a JSON object in the OpenAPI document.
type object = map[string]any

// TestOpenAPI compares node/docs/openapi.json and http.md with the output generated from the route
// table and the document types.
func TestOpenAPI(t *testing.T) {
	data := indentedJSON(t, openAPI().document)
	loaded, err := openapi3.NewLoader().LoadFromData(data)
	if err == nil {
		err = loaded.Validate(context.Background())
	}
	if err != nil {
		t.Fatal(err)
	}
	const test = "./node/api -run TestOpenAPI"
	reference.CheckUpToDate(t, "openapi.json", string(data), test, *update)
	reference.CheckUpToDate(t, "http.md", openAPI().markdown(), test, *update)
}

func indentedJSON(t *testing.T, doc any) []byte {
	t.Helper()
	var buf bytes.Buffer
	e := json.NewEncoder(&buf)
	e.SetEscapeHTML(false)
	e.SetIndent("", " ")
	if err := e.Encode(doc); err != nil {
		t.Fatal(err)
	}
	return buf.Bytes()
}

// description holds the OpenAPI document and the schemas that it was built from.
type description struct {
	document object
	schemas  *schemas
}

// openAPI returns the description of all routes in the route table.
var openAPI = sync.OnceValue(func() description {
	s := &schemas{components: object{}, types: map[string]reflect.Type{}, uses: map[reflect.Type]int{}, comments: comments()}
	paths, tags := object{}, []object{}
	for _, sec := range sections {
		tags = append(tags, object{"name": sec.title})
		for _, r := range sec.routes {
			path := strings.ReplaceAll(r.path, "...", "")
			if paths[path] == nil {
				paths[path] = object{}
			}
			paths[path].(object)[strings.ToLower(r.method)] = s.operation(r, sec.title)
		}
	}
	for alias, name := range schemaAliases {
		// Some generators reject a component that is only a reference.
		s.components[alias] = object{"description": "Another name for " + name + ".", "allOf": []object{{"$ref": "#/components/schemas/" + name}}}
	}
	s.complete = true
	return description{schemas: s, document: object{
		"openapi": "3.1.0",
		"info": object{"title": "Coflux", "version": fullVersion, "license": object{"name": "Apache-2.0", "identifier": "Apache-2.0"},
			"description": "The HTTP API that every node serves. See /docs/http for the documentation."},
		"servers":  []object{{"url": "/"}},
		"security": []object{{"token": []string{}}, {}}, // the empty requirement is for a mesh that needs no tokens
		"tags":     tags,
		"paths":    paths,
		"components": object{"schemas": s.components, "securitySchemes": object{"token": object{"type": "http", "scheme": "bearer"}}, "parameters": object{"project": object{"name": "X-Project", "in": "header", "schema": object{"type": "string"},
			"description": "The project to use. Defaults to the node's own project."}}},
	}}
})

var wildcard = regexp.MustCompile(`\{(\w+)(\.\.\.)?\}`)

func (s *schemas) operation(r route, tag string) object {
	op := object{"operationId": operationID(r), "tags": []string{tag}, "summary": sentence(r.summary), "x-role": r.required.role}
	if r.notes != "" {
		op["description"] = r.notes
	}
	parameters := []object{}
	for _, m := range wildcard.FindAllStringSubmatch(r.path, -1) {
		parameters = append(parameters, object{"name": m[1], "in": "path", "required": true, "schema": object{"type": "string"}})
	}
	if r.query != nil {
		fields := s.fields(reflect.TypeOf(r.query))
		for _, f := range fields {
			schema := maps.Clone(f.schema)
			delete(schema, "description")
			p := object{"name": f.name, "in": "query", "schema": schema}
			if f.required {
				p["required"] = true
			}
			if text := f.schema["description"]; text != nil {
				p["description"] = text
			}
			parameters = append(parameters, p)
		}
	}
	if r.required == permOpen {
		op["security"] = []object{}
	} else {
		parameters = append(parameters, object{"$ref": "#/components/parameters/project"})
	}
	if len(parameters) > 0 {
		op["parameters"] = parameters
	}
	if r.body != nil {
		s.inRequest = true
		op["requestBody"] = object{"required": true, "content": s.content(r.body)}
		s.inRequest = false
	}
	op["responses"] = s.responses(r)
	return op
}

func (s *schemas) responses(r route) object {
	refusal := object{"description": "The request was refused or failed.", "content": object{"application/json": object{"schema": s.schemaFor(reflect.TypeFor[apitype.Error]())}}}
	switch {
	case r.reply == nil:
		return object{"204": object{"description": "Success."}, "default": refusal}
	case r.reply == content(""):
		return object{"200": object{"description": "The resource exists."}, "default": object{"description": "The resource does not exist or is currently unavailable."}}
	case r.reply == content("websocket"):
		return object{"101": object{"description": "The connection is upgraded to a WebSocket."}, "default": refusal}
	}
	body := s.content(r.reply)
	if r.events != nil {
		body["text/event-stream"] = object{"schema": object{"type": "string", "contentMediaType": "application/json", "description": "The data of each event matches this schema.",
			"contentSchema": s.schemaFor(reflect.TypeOf(r.events))}}
	}
	return object{"200": object{"description": "Success.", "content": body}, "default": refusal}
}

func (s *schemas) content(value any) object {
	if mediaType, ok := value.(content); ok {
		return object{string(mediaType): object{"schema": object{}}}
	}
	return object{"application/json": object{"schema": s.schemaFor(reflect.TypeOf(value))}}
}

// operationID returns the name that generated clients use, such as submit_workflow or
// get_topics_workspaces.
func operationID(r route) string {
	name := strings.TrimPrefix(r.path, "/api/")
	if name == r.path {
		name = strings.ToLower(r.method) + r.path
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
	components object
	types      map[string]reflect.Type // by component name
	uses       map[reflect.Type]int
	inRequest  bool              // building request schemas, whose optional fields may be null
	complete   bool              // the document is complete
	comments   map[string]string // field comments, by package.Type.Field
}

// comments returns the comments on the struct fields in this package and in apitype.
func comments() map[string]string {
	files, err := filepath.Glob("*.go")
	if err != nil {
		panic(err)
	}
	shared, err := filepath.Glob("../apitype/*.go")
	if err != nil {
		panic(err)
	}
	out := map[string]string{}
	for _, file := range append(files, shared...) {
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

// fieldsOf returns the fields of the type that describes a query or a body.
func fieldsOf(value any) []field {
	if t := reflect.TypeOf(value); value != nil && t.Kind() == reflect.Struct {
		return openAPI().schemas.fields(t)
	}
	return nil
}

type field struct {
	name     string
	required bool
	schema   object
}

// fields returns the fields of a struct as they appear in JSON, including the fields of embedded
// structs.
func (s *schemas) fields(t reflect.Type) (out []field) {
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
		if u, ok := unions[key]; ok {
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
		out = append(out, field{tag, !omit, schema})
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

func (s *schemas) schemaFor(t reflect.Type) object {
	switch t {
	case reflect.TypeFor[json.RawMessage]():
		return object{}
	case reflect.TypeFor[apitype.TagValues]():
		return object{"description": "One value, true, false, or several values.", "anyOf": []object{{"type": "string"}, {"type": "boolean"}, {"type": "array", "items": object{"type": "string"}}}}
	case reflect.TypeFor[apitype.Argument]():
		return object{"title": `["json", TEXT]`, "description": "TEXT is the argument as JSON.", "type": "array", "items": object{"type": "string"}, "minItems": 2, "maxItems": 2}
	}
	switch t.Kind() {
	case reflect.Pointer:
		return nullable(s.schemaFor(t.Elem()))
	case reflect.Interface:
		return object{}
	case reflect.String:
		return object{"type": "string"}
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.Float64:
		return object{"type": "number"}
	case reflect.Int, reflect.Int64, reflect.Uint64:
		return object{"type": "integer"}
	case reflect.Slice:
		return object{"type": "array", "items": s.element(t.Elem())}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": s.element(t.Elem())}
	case reflect.Struct:
		return s.component(t)
	}
	panic("no schema for " + t.String())
}

// element returns the schema for the elements of a list or a map. Struct elements are never null.
func (s *schemas) element(t reflect.Type) object {
	if t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.Struct {
		t = t.Elem()
	}
	return s.schemaFor(t)
}

func nullable(schema object) object {
	if kind, ok := schema["type"].(string); ok {
		schema = maps.Clone(schema)
		schema["type"] = []string{kind, "null"}
		return schema
	}
	if len(schema) == 0 {
		return schema
	}
	return object{"anyOf": []object{schema, {"type": "null"}}}
}

// component returns a reference to the schema of a struct, and creates the schema on first use.
func (s *schemas) component(t reflect.Type) object {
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
		s.components[name] = s.structSchema(t)
	}
	if !s.complete {
		s.uses[t]++
	}
	return object{"$ref": "#/components/schemas/" + name}
}

func (s *schemas) structSchema(t reflect.Type) object {
	properties, required := object{}, []string{}
	for _, f := range s.fields(t) {
		properties[f.name] = f.schema
		if f.required {
			required = append(required, f.name)
		}
	}
	out := object{"type": "object", "properties": properties}
	if len(required) > 0 {
		out["required"] = required
	}
	return out
}

// union returns a schema with the alternatives of u, for a field of type any or a list or map of
// any.
func (s *schemas) union(t reflect.Type, u union) object {
	switch t.Kind() {
	case reflect.Slice:
		return object{"type": "array", "items": s.union(t.Elem(), u)}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": s.union(t.Elem(), u)}
	}
	if s.components[u.name] == nil {
		s.components[u.name] = object{} // registered before its alternatives, which may refer to it
		var variants []object
		for _, f := range u.variants {
			variants = append(variants, s.schemaFor(reflect.TypeOf(f)))
		}
		s.components[u.name] = object{"anyOf": variants}
	}
	return object{"$ref": "#/components/schemas/" + u.name}
}

// routeNamed returns the route with a name such as "GET /healthz", or nil.
func routeNamed(name string) *route {
	if i := slices.IndexFunc(routes, func(r route) bool { return r.name() == name }); i >= 0 {
		return &routes[i]
	}
	return nil
}
