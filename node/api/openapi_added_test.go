package api_test

import (
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/compat"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/environment"
)

const (
	// knownFieldsFile is the source of compat.Supported.
	knownFieldsFile = "compat/request-fields.txt"
	pythonTableFile = "../../pyexec/sdk/coflux/_client/_added_fields.py"
)

// TestOpenAPIAddedFields fails if a field is added to an existing route without a row in
// compat.Added, even with -update. It also writes the Python client's copy of that table, and the
// list of all fields.
func TestOpenAPIAddedFields(t *testing.T) {
	known := map[string][]string{}
	for route, fields := range compat.Supported() {
		known[route] = nil
		for _, field := range fields {
			known[route] = append(known[route], field.Name)
		}
	}
	current := requestFields()
	for _, problem := range tableProblems(compat.Added, known, current) {
		t.Error(problem)
	}
	if t.Failed() {
		return
	}
	var list strings.Builder
	for _, route := range slices.Sorted(maps.Keys(current)) {
		fmt.Fprintln(&list, strings.Join(append([]string{route + ":"}, current[route]...), " "))
	}
	for file, want := range map[string]string{knownFieldsFile: list.String(), pythonTableFile: pythonTable(compat.Added)} {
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

func TestTableProblems(t *testing.T) {
	t.Parallel()
	const submit = "POST /api/submit"
	known := map[string][]string{submit: {"retries", "retries.limit"}}
	for _, tt := range []struct {
		name, route string
		added       []string
		row         compat.Field
		want        string // a substring of the only expected problem, or "" for none
	}{
		{"new field", submit, []string{"color"}, compat.Field{}, `"color" is new`},
		{"row for a new field", submit, []string{"color"}, compat.Field{Name: "retries"}, "added.go:\n\t{Name: \"color\"},\n"},
		{"entry for a new field", submit, []string{"color"}, compat.Field{}, "\t\"POST /api/submit\": {\n\t\t{Name: \"color\"},\n\t},\n"},
		{"new parameter", submit, []string{"?color"}, compat.Field{}, `"?color" is new`},
		{"new field with a row", submit, []string{"color"}, compat.Field{Name: "color"}, ""},
		{"new map with a row", submit, []string{"tags"}, compat.Field{Name: "tags.*"}, ""},
		{"new object with a row", submit, []string{"gpu", "gpu.kind"}, compat.Field{Name: "gpu"}, ""},
		{"new field in an older object", submit, []string{"retries.jitter"}, compat.Field{Name: "retries"}, `"retries.jitter" is new`},
		{"new route", "POST /api/other", []string{"color"}, compat.Field{}, ""},
		{"misspelled row", submit, nil, compat.Field{Name: "retires"}, "is not a field"},
	} {
		table := compat.Table{}
		if tt.row.Name != "" {
			table[tt.route] = []compat.Field{tt.row}
		}
		got := tableProblems(table, known, map[string][]string{tt.route: slices.Concat(known[tt.route], tt.added)})
		if tt.want == "" && got != nil || tt.want != "" && (len(got) != 1 || !strings.Contains(got[0], tt.want)) {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

// tableProblems checks a table against the previously known fields and the current ones.
func tableProblems(table compat.Table, known, current map[string][]string) (problems []string) {
	for route, rows := range table {
		for _, row := range rows {
			name := strings.TrimSuffix(row.Name, ".*")
			if !slices.Contains(current[route], name) {
				problems = append(problems,
					fmt.Sprintf("%s: %q in compat.Added is not a field of the route", route, row.Name))
			}
		}
	}
	for route, names := range current {
		knownFields, exists := known[route]
		for _, name := range names {
			covers := func(row compat.Field) bool { // the row of a new object covers its fields
				parent := strings.TrimSuffix(row.Name, ".*")
				return name == parent || strings.HasPrefix(name, parent+".") && !slices.Contains(knownFields, parent)
			}
			if exists && !slices.Contains(knownFields, name) && !slices.ContainsFunc(table[route], covers) {
				problems = append(problems, missingRow(table, route, name))
			}
		}
	}
	return problems
}

// missingRow returns the instruction to add a field of a route to the table.
func missingRow(table compat.Table, route, name string) string {
	row, place := fmt.Sprintf("{Name: %q},", name), "to the route's entry in Added"
	if _, hasEntry := table[route]; !hasEntry {
		row, place = fmt.Sprintf("%q: {\n\t\t%s\n\t},", route, row), "to Added"
	}
	return fmt.Sprintf("%s: %q is new, and older nodes would ignore it. Add this %s in node/api/compat/added.go:\n\t%s\n"+
		"Set Flag if a flag sets the field, and Ignorable if ignoring it does no harm.", route, name, place, row)
}

// requestFields returns the sorted query parameters and body fields of each route, named as in
// compat.Field.
func requestFields() map[string][]string {
	routes := map[string][]string{}
	for path, methods := range apitest.OpenAPI().Document["paths"].(apitest.Object) {
		for method, operation := range methods.(apitest.Object) {
			var names []string
			parameters, _ := operation.(apitest.Object)["parameters"].([]apitest.Object)
			for _, p := range parameters {
				if p["in"] == "query" {
					names = append(names, "?"+p["name"].(string))
				}
			}
			schema := operation.(apitest.Object)
			for _, key := range []string{"requestBody", "content", "application/json", "schema"} {
				schema, _ = schema[key].(apitest.Object)
			}
			routes[strings.ToUpper(method)+" "+path] = append(names, schemaFields("", schema)...)
		}
	}
	// The client sends these types as they are, so their fields count even if they are not
	// described.
	const register, deploy = "POST /api/register_manifests", "POST /api/deploy"
	routes[register] = append(routes[register], typeFields("manifests.*.*.", reflect.TypeFor[apitype.Definition]())...)
	routes[deploy] = append(routes[deploy], typeFields("environment.", reflect.TypeFor[environment.Spec]())...)
	// The OpenAPI document does not describe the options of a call.
	for route, prefix := range map[string]string{"POST /api/submit_calls": "calls.*.", "POST /api/submit_code": "call."} {
		routes[route] = append(routes[route], typeFields(prefix+"options.", reflect.TypeFor[agent.Options]())...)
	}
	for route, names := range routes {
		slices.Sort(names)
		routes[route] = slices.Compact(names)
	}
	return routes
}

func schemaFields(prefix string, schema apitest.Object) (names []string) {
	if ref, ok := schema["$ref"].(string); ok {
		schema = apitest.OpenAPI().Schemas.Components[strings.TrimPrefix(ref, "#/components/schemas/")].(apitest.Object)
	}
	variants, _ := schema["anyOf"].([]apitest.Object)
	for _, variant := range variants {
		names = append(names, schemaFields(prefix, variant)...)
	}
	properties, _ := schema["properties"].(apitest.Object)
	for name, property := range properties {
		names = append(append(names, prefix+name), schemaFields(prefix+name+".", property.(apitest.Object))...)
	}
	for _, key := range []string{"items", "additionalProperties"} {
		if element, ok := schema[key].(apitest.Object); ok {
			names = append(names, schemaFields(prefix+"*.", element)...)
		}
	}
	return names
}

func typeFields(prefix string, t reflect.Type) (names []string) {
	switch t.Kind() {
	case reflect.Pointer:
		return typeFields(prefix, t.Elem())
	case reflect.Slice, reflect.Map:
		return typeFields(prefix+"*.", t.Elem())
	case reflect.Struct:
		for f := range t.Fields() {
			if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); f.Anonymous && name == "" {
				names = append(names, typeFields(prefix, f.Type)...)
			} else if f.IsExported() && name != "-" && name != "" {
				names = append(append(names, prefix+name), typeFields(prefix+name+".", f.Type)...)
			}
		}
	}
	return names
}

func pythonTable(table compat.Table) string {
	var out strings.Builder
	out.WriteString(`"""The request fields that older nodes must not ignore, by route.

Generated from node/api/compat/added.go by 'go test ./node/api -run TestOpenAPI -update'. Do not edit.
"""

ADDED: dict[str, list[str]] = {`)
	end := "}\n"
	for _, route := range slices.Sorted(maps.Keys(table)) {
		rows := ""
		for _, row := range table[route] {
			if !row.Ignorable {
				rows += fmt.Sprintf("        %q,\n", row.Name)
			}
		}
		if rows != "" {
			fmt.Fprintf(&out, "\n    %q: [\n%s    ],", route, rows)
			end = "\n}\n"
		}
	}
	return out.String() + end
}
