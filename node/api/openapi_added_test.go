package api_test

import (
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"golang.org/x/mod/semver"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/compat"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/environment"
)

const (
	// knownFieldsFile is the source of compat.Supported, and addedFieldsFile is the source of compat.Added.
	knownFieldsFile = "compat/request-fields.txt"
	addedFieldsFile = "compat/added-fields.txt"
	pythonTableFile = "../../pyexec/sdk/coflux/_client/_added_fields.py"
)

// fieldTags has the since and feature tags of a request's field.
type fieldTags struct{ since, feature string }

// isNew reports whether the tags say that the previous release lacks the field.
func (f fieldTags) isNew() bool {
	release := strings.TrimSuffix(f.since, ",ignorable")
	return semver.Compare("v"+release, "v"+state.BaselineRelease) > 0
}

// routeFields has the query parameters and body fields of a route, named as in compat.Field.
type routeFields map[string]fieldTags

// TestOpenAPIAddedFields fails if a field is added to an existing route without a since tag, even with
// -update. It also writes the lists of all fields, and of the new ones for the Go and Python clients.
func TestOpenAPIAddedFields(t *testing.T) {
	current := requestFields()
	var list, added strings.Builder
	table := compat.Table{}
	for _, route := range slices.Sorted(maps.Keys(current)) {
		fields := current[route]
		names := slices.Sorted(maps.Keys(fields))
		fmt.Fprintln(&list, strings.Join(append([]string{route + ":"}, names...), " "))
		for _, name := range names {
			if tags := fields[name]; tags.isNew() && !strings.HasSuffix(tags.since, ",ignorable") {
				fmt.Fprintf(&added, "%s\t%s\t%s\n", route, name, tags.feature)
				table[route] = append(table[route], compat.Field{Name: name})
			}
		}
		known, isKnownRoute := compat.Supported()[route]
		if untagged := fields.untagged(known); isKnownRoute && untagged != nil {
			t.Errorf(`%s: %q are new. Give each the tag since:"RELEASE", and feature:"--FLAG" if a flag sets it. `+
				`A query parameter that older nodes may ignore has since:"RELEASE,ignorable"`, route, untagged)
		}
	}
	if t.Failed() {
		return
	}
	for file, want := range map[string]string{
		knownFieldsFile: list.String(),
		addedFieldsFile: added.String(),
		pythonTableFile: pythonTable(table),
	} {
		if *apitest.Update {
			if err := os.WriteFile(file, []byte(want), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got, _ := os.ReadFile(file); string(got) != want {
			t.Errorf("%s is out of date: run 'go test ./node/api -run TestOpenAPI -update' and commit the result", file)
		}
	}
}

func TestUntaggedFields(t *testing.T) {
	t.Parallel()
	type retries struct {
		Limit  int  `json:"limit"`
		Jitter bool `json:"jitter"`
		Window int  `json:"window" since:"99.0.0"`
	}
	type request struct {
		Retries []retries `json:"retries"`
		Backup  *retries  `json:"backup" since:"99.0.0,ignorable"`
		Color   string    `json:"color" since:"0.1.0"`
	}
	fields := routeFields{}
	fields.addType("", reflect.TypeFor[request]())
	got := fields.untagged([]compat.Field{{Name: "retries"}, {Name: "retries.*.limit"}})
	if want := []string{"color", "retries.*.jitter"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// untagged returns the fields that are not known, unless a tag says that they or their objects are new.
func (fields routeFields) untagged(known []compat.Field) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		isCovered := slices.Contains(known, compat.Field{Name: name})
		for parent, tags := range fields {
			isCovered = isCovered || (tags.isNew() && strings.HasPrefix(name+".", parent+"."))
		}
		if !isCovered {
			names = append(names, name)
		}
	}
	return names
}

// requestFields returns the fields of each route.
func requestFields() map[string]routeFields {
	routes := map[string]routeFields{}
	for path, methods := range apitest.OpenAPI().Document["paths"].(apitest.Object) {
		for method, operation := range methods.(apitest.Object) {
			fields := routeFields{}
			parameters, _ := operation.(apitest.Object)["parameters"].([]apitest.Object)
			for _, p := range parameters {
				if p["in"] == "query" {
					fields["?"+p["name"].(string)] = schemaTags(p["schema"].(apitest.Object))
				}
			}
			schema := operation.(apitest.Object)
			for _, key := range []string{"requestBody", "content", "application/json", "schema"} {
				schema, _ = schema[key].(apitest.Object)
			}
			fields.addSchema("", schema)
			routes[strings.ToUpper(method)+" "+path] = fields
		}
	}
	// The client sends these types as they are, so their fields count even if they are not
	// described.
	routes["POST /api/register_manifests"].addType("manifests.*.*.", reflect.TypeFor[apitype.Definition]())
	routes["POST /api/deploy"].addType("environment.", reflect.TypeFor[environment.Spec]())
	// The OpenAPI document does not describe the options of a call.
	routes["POST /api/submit_calls"].addType("calls.*.options.", reflect.TypeFor[agent.Options]())
	routes["POST /api/submit_code"].addType("call.options.", reflect.TypeFor[agent.Options]())
	return routes
}

func schemaTags(schema apitest.Object) (tags fieldTags) {
	tags.since, _ = schema["x-since"].(string)
	tags.feature, _ = schema["x-feature"].(string)
	return tags
}

func (fields routeFields) addSchema(prefix string, schema apitest.Object) {
	if ref, ok := schema["$ref"].(string); ok {
		schema = apitest.OpenAPI().Schemas.Components[strings.TrimPrefix(ref, "#/components/schemas/")].(apitest.Object)
	}
	variants, _ := schema["anyOf"].([]apitest.Object)
	for _, variant := range variants {
		fields.addSchema(prefix, variant)
	}
	properties, _ := schema["properties"].(apitest.Object)
	for name, property := range properties {
		fields[prefix+name] = schemaTags(property.(apitest.Object))
		fields.addSchema(prefix+name+".", property.(apitest.Object))
	}
	for _, key := range []string{"items", "additionalProperties"} {
		if element, ok := schema[key].(apitest.Object); ok {
			fields.addSchema(prefix+"*.", element)
		}
	}
}

func (fields routeFields) addType(prefix string, t reflect.Type) {
	switch t.Kind() {
	case reflect.Pointer:
		fields.addType(prefix, t.Elem())
	case reflect.Slice, reflect.Map:
		fields.addType(prefix+"*.", t.Elem())
	case reflect.Struct:
		for f := range t.Fields() {
			if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); f.Anonymous && name == "" {
				fields.addType(prefix, f.Type)
			} else if f.IsExported() && name != "-" && name != "" {
				fields[prefix+name] = fieldTags{since: f.Tag.Get("since"), feature: f.Tag.Get("feature")}
				fields.addType(prefix+name+".", f.Type)
			}
		}
	}
}

func pythonTable(table compat.Table) string {
	var out strings.Builder
	out.WriteString(`"""The request fields that older nodes must not ignore, by route.

Generated from the request types by 'go test ./node/api -run TestOpenAPI -update'. Do not edit.
"""

ADDED: dict[str, list[str]] = {`)
	end := "}\n"
	for _, route := range slices.Sorted(maps.Keys(table)) {
		rows := ""
		for _, row := range table[route] {
			rows += fmt.Sprintf("        %q,\n", row.Name)
		}
		if rows != "" {
			fmt.Fprintf(&out, "\n    %q: [\n%s    ],", route, rows)
			end = "\n}\n"
		}
	}
	return out.String() + end
}
