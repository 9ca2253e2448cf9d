package values

import (
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/value/render"
)

// ValuesHelp documents the output format of ValueJSON.
const ValuesHelp = `
On a terminal, a DataFrame or a list of dicts is shown as a table, and a multi-line string is shown
verbatim, even inside a dict. All other values, and all output to a pipe or a file, are printed as
JSON. Types that JSON lacks are printed as follows:

  tuple, set               a list
  date, time, datetime     a string: "2026-12-17T10:00:00+00:00"
  timedelta                a number of seconds
  Decimal, UUID, Path      a string
  NaN, infinity            "NaN", "Infinity", "-Infinity"
  non-string keys          strings: {"1": "one"}
  dataclass, model         its fields: {"x": 1}
  enum member              its value if that is a string, a number or a boolean, otherwise its name
  asset                    {"asset": ID, "name": ..., "files": 2, "bytes": 8}: 'coflux assets download ID' downloads its files
  stream                   one item per line, as each arrives; inside another value, {"stream": ID}
  handle                   {"execution": ID, "target": "module/target"} or {"input": ID}
  bytes, DataFrame, other  {"blob": KEY, "format": "pickle", "type": "Point", "bytes": 40}: 'coflux blobs get KEY' reads it.
                           Small standard library objects and dataclasses also have "text": the value as Python prints it
`

// PythonResultHint returns a hint on fetching a run's result in Python if JSON cannot fully
// represent it (a DataFrame, an object, bytes). Otherwise it returns "".
func PythonResultHint(r *client.Result, host, run string) string {
	for r.Result != nil {
		r = r.Result
	}
	if r.Value == nil || !slices.ContainsFunc(r.Value.References, func(ref client.Reference) bool { return ref.Type == "fragment" }) {
		return ""
	}
	host, _, _ = strings.Cut(host, ",")
	return fmt.Sprintf("JSON cannot fully represent this value; in Python: coflux.Client(%s).run(%s).result()", Quoted(host), Quoted(run))
}

// WarnIfMasked warns if a result, of the run or step with the given ID, is not what its function returned.
func WarnIfMasked(a *cli.App, r *client.Result, id string) {
	for r.Result != nil {
		r = r.Result
	}
	if r.Value != nil && r.Value.Masked {
		a.Logf("warning: the result has *** in place of a secret. With the worker or admin role, 'coflux runs result --unmask %s' shows the real result", id)
	}
}

// Quoted returns text as a JSON string.
func Quoted(text string) string { return render.Quoted(text) }
