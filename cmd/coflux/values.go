package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/value/render"
)

// valuesHelp documents the form of ValueJSON.
const valuesHelp = `
A terminal shows a DataFrame and a list of dicts as a table, and a text of several lines as it is, also within a dict. All other values, and all
values in a pipe or a file, are printed as JSON. What JSON does not have is printed like this:

  tuple, set               a list
  date, time, datetime     text: "2026-12-17T10:00:00+00:00"
  timedelta                its seconds
  Decimal, UUID, Path      text
  NaN, infinity            "NaN", "Infinity", "-Infinity"
  keys that are not text   text: {"1": "one"}
  dataclass, model         its fields: {"x": 1}
  member of an enum        its value if that is text, a number or a boolean, else its name
  asset                    {"asset": ID, "name": ..., "files": 2, "bytes": 8}: 'coflux assets download ID' writes its files
  stream                   each item on a line of its own, as soon as it is there; within another value {"stream": ID}
  handle                   {"execution": ID, "target": "module/target"} or {"input": ID}
  bytes, tables, others    {"blob": KEY, "format": "pickle", "type": "Point", "bytes": 40}: 'coflux blobs get KEY' reads it.
                           Small ones of Python's own library and dataclasses also have "text": what Python prints
`

// pythonResultHint returns a hint on fetching a run's result in Python if JSON cannot fully
// represent it (a DataFrame, an object, bytes). Otherwise it returns "".
func pythonResultHint(r *client.Result, host, run string) string {
	for r.Result != nil {
		r = r.Result
	}
	if r.Value == nil || !slices.ContainsFunc(r.Value.References, func(ref client.Reference) bool { return ref.Type == "fragment" }) {
		return ""
	}
	host, _, _ = strings.Cut(host, ",")
	return fmt.Sprintf("JSON does not have all of this value; in Python: coflux.Client(%s).run(%s).result()", quoted(host), quoted(run))
}

// quoted returns text as a JSON string.
func quoted(text string) string { return render.Quoted(text) }
