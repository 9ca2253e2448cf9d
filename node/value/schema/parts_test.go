package schema

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// Whitespace makes every list and object large, which must not change the result.
func TestLargeValuesAreValidatedLikeSmallOnes(t *testing.T) {
	t.Parallel()
	const record = `{"type":"object","properties":{"a":{"type":"integer"},"b":{"items":{"maxLength":1}}},
		"required":["a"],"additionalProperties":false}`
	padding := strings.Repeat(" ", maxDecodedBytes)
	enlarge := strings.NewReplacer("[", "["+padding, "{", "{"+padding)
	for schema, values := range map[string][]string{
		record: {`{"a":1}`, `{"\u0061":1.0,"b":["\u00e9"]}`, `{}`, `{"a":"1"}`, `{"a":1,"c":1}`, `{"a":1,"b":["xy"]}`, `[]`},
		`{"anyOf":[{"items":` + record + `},{"type":"null"}]}`:                     {`[]`, `[{"a":1},{"a":null}]`, `[{"a":1},{}]`},
		`{"prefixItems":[{"type":"string"}],"items":false}`:                        {`["a"]`, `[1]`},
		`{"minItems":1,"maxItems":2}`:                                              {`[]`, `[[]]`, `[1,2,3]`, `{}`},
		`{"propertyNames":{"pattern":"^a"}}`:                                       {`{"ab":1}`, `{"b":1}`},
		`{"additionalProperties":{"type":"boolean"}}`:                              {`{"a":true}`, `{"a":{}}`},
		`{"items":{"enum":[1,"a"]}}`:                                               {`[1,"a"]`, `[[]]`, `[2]`},
		`{"items":{"enum":[[1]]}}`:                                                 {`[[1]]`, `[[]]`},
		`{"uniqueItems":true}`:                                                     {`[1,2]`, `[1,1]`},
		`{"items":{"$ref":"#/$defs/A"},"$defs":{"A":{"items":{"type":"string"}}}}`: {`[["a"]]`, `[[1]]`},
	} {
		for _, value := range values {
			small := Validate(schema, []byte(value))
			large := Validate(schema, []byte(enlarge.Replace(value)))
			want, _ := errors.AsType[*Violation](small)
			got, _ := errors.AsType[*Violation](large)
			if got != nil && want != nil {
				got.Message = want.Message // it lists the causes of some failures only for small values
				got.Reason = want.Reason
			}
			if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" || (small == nil) != (large == nil) {
				t.Errorf("%s against %s: got %v, want %v\n%s", value, schema, large, small, diff)
			}
		}
	}
}
