package contract

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// Every operation, schema name, property and type in the openapi.json of the previous release still
// exists, so that a regenerated client loses nothing. A renamed schema needs a row in
// releasedSchemaNames, in node/api.
func TestContractOpenAPI(t *testing.T) {
	t.Parallel()
	repository := os.DirFS(filepath.Join("..", "..", "..", ".."))
	current, err := OpenAPI(repository)
	if err == nil {
		err = Check(repository, "openapi", current.Lookup)
	}
	if err != nil {
		t.Error(err)
	}
}

func TestOpenAPIDifferences(t *testing.T) {
	t.Parallel()
	const document = `{
		"paths": {"/run": {"get": {
			"operationId": "run",
			"parameters": [{"in": "query", "name": "id", "schema": {"type": "string"}}],
			"responses": {"200": {"content": {"json": {"schema": {"$ref": "#/Run"}}}}}}}},
		"components": {"schemas": {"Run": {"type": "object", "properties": {
			"steps": {"type": "array", "items": {"type": "integer"}},
			"parent": {"anyOf": [{"type": "boolean"}, {"type": "null"}]},
			"value": {}}}}}}`
	parse := func(text string) Transcript {
		t.Helper()
		transcript, err := OpenAPI(fstest.MapFS{"node/docs/openapi.json": {Data: []byte(text)}})
		if err != nil {
			t.Fatal(err)
		}
		return transcript
	}
	for name, tt := range map[string]struct{ replace, want []string }{
		"operation removed": {[]string{`"get"`, `"post"`}, []string{"GET /run | gone"}},
		"operation renamed": {[]string{`"run"`, `"get_run"`}, []string{"GET /run | operationId: run -> get_run"}},
		"parameter removed": {[]string{`"id"`, `"key"`}, []string{"GET /run | query id: string -> gone"}},
		"property removed":  {[]string{`"value"`, `"data"`}, []string{"schema Run | $.value: any -> gone"}},
		"type changed":      {[]string{`"integer"`, `"string"`}, []string{"schema Run | $.steps[]: integer -> string"}},
		"type lost":         {[]string{`"anyOf"`, `"examples"`}, []string{"schema Run | $.parent: boolean, null -> any"}},
		"type gained":       {[]string{`"value": {}`, `"value": {"type": "string"}`}, nil},
		"variant added":     {[]string{`"string"`, `["string", "null"]`}, nil},
		"schema renamed":    {[]string{`Run"`, `Job"`}, []string{"GET /run | 200 json: Run -> Job", "schema Run | gone"}},
		"alias kept":        {[]string{`"Run"`, `"Run": {"allOf": [{"$ref": "#/Job"}]}, "Job"`, `#/Run`, `#/Job`}, nil},
	} {
		changed := parse(strings.NewReplacer(tt.replace...).Replace(document))
		if got := differences("openapi", parse(document), changed.Lookup); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
