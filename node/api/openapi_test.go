package api_test

import (
	"bytes"
	"context"
	"encoding/json"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/docs/reference"
	"github.com/getkin/kin-openapi/openapi3"
)

// TestOpenAPI compares node/docs/openapi.json and http.md with the output generated from the route
// table and the document types.
func TestOpenAPI(t *testing.T) {
	data := indentedJSON(t, apitest.OpenAPI().Document)
	loaded, err := openapi3.NewLoader().LoadFromData(data)
	if err == nil {
		err = loaded.Validate(context.Background())
	}
	if err != nil {
		t.Fatal(err)
	}
	const test = "./node/api -run TestOpenAPI"
	reference.CheckUpToDate(t, "openapi.json", string(data), test, *apitest.Update)
	reference.CheckUpToDate(t, "http.md", apitest.OpenAPI().Markdown(), test, *apitest.Update)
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
