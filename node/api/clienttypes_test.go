package api

import (
	"reflect"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Documents that contain a value or a result are declared twice. The server encodes references,
// results and dependencies with one struct per variant, while the Go client decodes each into a
// single struct, whose field types are public API. This test checks that the server writes every
// field that the client reads.
func TestClientTypesMatchServerTypes(t *testing.T) {
	t.Parallel()
	for _, pair := range []struct {
		client any
		server []any
	}{
		{apitype.Run{}, []any{runDoc{}}},
		{apitype.Step{}, []any{stepDoc{}}},
		{apitype.Execution{}, []any{executionDoc{}}},
		{apitype.RunEvent{}, []any{runEvent{}}},
		{apitype.Awaited{}, []any{awaitRunResponse{}}},
		{apitype.Input{}, []any{inputDoc{}}},
		{apitype.LogPage{}, []any{logsPage{}}},
		{apitype.LogEntry{}, []any{logEntry{}}},
		{apitype.StreamPage{}, []any{streamPage{}}},
		{apitype.Value{}, []any{valueDoc{}}},
		{apitype.Reference{}, unions["valueDoc.References"].variants},
		{apitype.Dependency{}, unions["executionDoc.Dependencies"].variants},
		{apitype.Result{}, unions["executionDoc.Result"].variants},
	} {
		written := map[string]bool{"-": true}
		for _, doc := range pair.server {
			for _, name := range jsonFieldNames(doc) {
				written[name] = true
			}
		}
		for _, name := range jsonFieldNames(pair.client) {
			if !written[name] {
				t.Errorf("%T has the JSON field %q, which the server does not write", pair.client, name)
			}
		}
	}
}

// jsonFieldNames returns the names in the json tags of a struct, including embedded structs.
func jsonFieldNames(doc any) (names []string) {
	for _, f := range reflect.VisibleFields(reflect.TypeOf(doc)) {
		if name := jsonName(f); name != "" {
			names = append(names, name)
		}
	}
	return names
}

func jsonName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	return name
}
