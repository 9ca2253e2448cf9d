package bind

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/apitype"
)

func TestModelsAreCheckedWithLimits(t *testing.T) {
	t.Parallel()
	const order = `{"properties":{"count":{"field":{"type":"integer"}}},"limits":{"model":{"type":"object","required":["count"],
		"properties":{"count":{"title":"a whole number","type":["integer","boolean","string"],"pattern":"^[^A-Za-z]+$"}}}}}`
	for body, want := range map[string]string{
		`{"count":1,"other":2}`: "",
		`{"count":"5"}`:         "",
		`{"nonsense":1}`:        "order of ship is missing the field count",
		`{"count":"many"}`:      `order.count of ship must be a whole number, not "many"`,
		`[1]`:                   "order of ship must be an object with these fields: count",
	} {
		argument, err := FromJSON([]byte(body))
		if err != nil {
			t.Fatal(err)
		}
		parameters := []apitype.Parameter{{Name: "order", Schema: []byte(order)}}
		if _, err := Arguments("ship", parameters, []Argument{argument}, nil); err != nil {
			t.Errorf("%s without limits: %v", body, err)
		}
		ApplyLimits(parameters)
		_, err = Arguments("ship", parameters, []Argument{argument}, nil)
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", body, err, want)
		}
	}
}
