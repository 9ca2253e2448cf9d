package api_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/telemetry/health"
)

// Routes use only the types of apitype. That package is a leaf, so the same holds for nested types.
func TestRoutesUseAPITypes(t *testing.T) {
	t.Parallel()
	for _, r := range api.Routes {
		for _, value := range []any{r.Query, r.Body, r.Reply, r.Events} {
			switch value.(type) {
			case nil, api.Content, struct{}:
				continue
			case health.Report: // declared with the checks, which the CLI also runs itself
				continue
			}
			if _, element := typeShape(reflect.TypeOf(value)); element.PkgPath() != reflect.TypeFor[apitype.Error]().PkgPath() {
				t.Errorf("%s uses %T: declare it in node/apitype", r.Name(), value)
			}
		}
	}
}

// Some documents have a server form and a client form; the comment on package apitype explains why.
// The server must write every field that the client reads, with the same JSON type, at any depth.
func TestClientTypesMatchServerTypes(t *testing.T) {
	t.Parallel()
	checked := map[reflect.Type]bool{}
	var check func(client reflect.Type, variants []any)
	check = func(client reflect.Type, variants []any) {
		if checked[client] {
			return
		}
		checked[client] = true
		for _, clientField := range reflect.VisibleFields(client) {
			name, found := jsonName(clientField), false
			readShape, readElement := typeShape(clientField.Type)
			for _, variant := range variants {
				server := reflect.TypeOf(variant)
				for _, serverField := range reflect.VisibleFields(server) {
					if jsonName(serverField) != name {
						continue
					}
					found = true
					shape, element := typeShape(serverField.Type)
					switch u, isUnion := apitest.Unions[server.Name()+"."+serverField.Name]; {
					case shape != readShape:
						t.Errorf("%q is %s in %s, but %s in %s", name, serverField.Type, server, clientField.Type, client)
					case isUnion:
						check(readElement, u.Variants)
					case element.Kind() == reflect.Struct && element != readElement:
						check(readElement, []any{reflect.Zero(element).Interface()})
					}
				}
			}
			if !found && name != "-" {
				t.Errorf("%s has the JSON field %q, which the server does not write", client, name)
			}
		}
	}
	for _, pair := range [][2]any{
		{apitype.RunEvent{}, apitype.RunEventDoc{}}, // contains all types of a run
		{apitype.Awaited{}, apitype.AwaitedDoc{}},
		{apitype.Input{}, apitype.InputDoc{}},
		{apitype.LogPage{}, apitype.LogPageDoc{}},
		{apitype.LogSearchPage{}, apitype.LogSearchPageDoc{}},
		{apitype.LogMatch{}, apitype.LogMatchDoc{}},
		{apitype.StreamPage{}, apitype.StreamPageDoc{}},
	} {
		check(reflect.TypeOf(pair[0]), pair[1:])
	}
}

// typeShape describes a type without its pointers and struct names, as in "map slice struct", and
// returns its innermost element type. An interface counts as a struct.
func typeShape(t reflect.Type) (shape string, element reflect.Type) {
	switch t.Kind() {
	case reflect.Pointer:
		return typeShape(t.Elem())
	case reflect.Map, reflect.Slice:
		shape, element = typeShape(t.Elem())
		return t.Kind().String() + " " + shape, element
	case reflect.Interface:
		return "struct", t
	}
	return t.Kind().String(), t
}

func jsonName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	return name
}
