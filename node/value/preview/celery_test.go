package preview

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func TestCeleryArguments(t *testing.T) {
	t.Parallel()
	const (
		envelope = `{"type":"dict","items":["headers",{"type":"dict","items":["task","shop.send","id","7"]},"properties",{"type":"dict","items":[]},"queue","celery"]}`
		pickled  = `{"type":"ref","index":0,"made":["coflux","0.11.0","",null]}`
		empty    = `{"type":"dict","items":[]}`
	)
	for want, data := range map[string][3]string{
		`1, "a", unit="kg"`:       {`[1,"a"]`, `{"type":"dict","items":["unit","kg"]}`, envelope},
		``:                        {`[]`, empty, envelope},
		`…`:                       {``, empty, envelope},
		`Order(7)`:                {`"(Order(7),)"`, `"{}"`, pickled},
		`{'card': '****'}`:        {`"()"`, `"{'card': '****'}"`, envelope},
		`[1], {}, {"headers": 2}`: {`[1]`, empty, `{"type":"dict","items":["headers",2]}`},
	} {
		arguments := []state.Value{{Data: []byte(data[0])}, {Data: []byte(data[1])}, {Data: []byte(data[2])}}
		if data[2] == pickled {
			arguments[2].References = []state.Reference{{Metadata: []byte(`{"type":"Trusted"}`)}}
		}
		if got, label := Arguments(arguments), Label(arguments); got != want || label != want {
			t.Errorf("%q and the label %q, want %q", got, label, want)
		}
	}
}
