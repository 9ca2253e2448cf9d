package main

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/value/render"
)

// valuesHelp documents the form of jsonText.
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

// jsonText is a recorded value as JSON, in the form that valuesHelp documents; blobs are loaded.
func jsonText(ctx context.Context, c *client.Client, v *client.Value) (string, error) {
	if v == nil {
		return "null", nil
	}
	r, data, err := rendererOf(ctx, c, v)
	if err != nil {
		return "", err
	}
	if len(data) == 0 {
		return "null", nil
	}
	return r.Render(data)
}

// rendererOf gives the encoded data of a value, and the renderer for it.
func rendererOf(ctx context.Context, c *client.Client, v *client.Value) (r *render.Renderer, data []byte, err error) {
	load := func(key string) ([]byte, error) {
		data, err := c.Blob(ctx, key)
		if err != nil {
			err = fmt.Errorf("failed to load blob %s: %w", key, err)
		}
		return data, err
	}
	data = v.Data
	if v.Type == "blob" {
		data, err = load(v.Key)
	}
	return &render.Renderer{References: v.References, Load: load}, data, err
}

// inPython says how Python gets the result of a run, if JSON does not have all of it: a table, an object, bytes; "" otherwise.
func inPython(r *client.Result, host, run string) string {
	for r.Result != nil {
		r = r.Result
	}
	if r.Value == nil || !slices.ContainsFunc(r.Value.References, func(ref client.Reference) bool { return ref.Type == "fragment" }) {
		return ""
	}
	host, _, _ = strings.Cut(host, ",")
	return fmt.Sprintf("JSON does not have all of this value; in Python: coflux.Client(%s).run(%s).result()", quoted(host), quoted(run))
}

// oneLine joins the lines on which a long list or object is.
func oneLine(text string) string {
	text = afterOpening.ReplaceAllString(text, "$1")
	text = beforeClosing.ReplaceAllString(text, "$1")
	return betweenLines.ReplaceAllString(text, " ")
}

// Line breaks of JSON are always between its parts.
var (
	afterOpening  = regexp.MustCompile(`([\[{])\n *`)
	beforeClosing = regexp.MustCompile(`\n *([\]}])`)
	betweenLines  = regexp.MustCompile(`\n *`)
)

// shownText is a value as it stands within a sentence: a text without quotes, anything else as JSON on one line.
func shownText(ctx context.Context, c *client.Client, v *client.Value) (string, error) {
	text, err := jsonText(ctx, c, v)
	var plain string
	if err == nil && json.Unmarshal([]byte(text), &plain) == nil && text != "null" {
		return plain, nil
	}
	return oneLine(text), err
}

// quoted is a text as JSON.
func quoted(text string) string { return render.Quoted(text) }
