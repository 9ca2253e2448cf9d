package state

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/decode"
)

const OnceRecordHelp = `
Use it for effects that the mesh does not know about, as after a restore, or for those from before a
function had once=. A later call with the key gets the value instead of running. With --closed, it
raises OnceError instead. It replaces what a user has recorded before, but refuses a key whose call is
running, or has succeeded with another result. The audit log records the keys.

  coflux once record charge:A-17 --value ch_81
  coflux once record --closed order:A-18
  coflux once record --file charges.csv

The file is CSV, with a key and optionally its value in each row. A first row that starts with a title
such as "key" or "Order key" is skipped. Values use the same syntax as for submit, and are null by
default.
`

// OnceRecordOptions implements 'coflux once record'.
type OnceRecordOptions struct {
	value, file string
	closed      bool
	flags       *pflag.FlagSet
}

func (o *OnceRecordOptions) AddFlags(f *pflag.FlagSet) {
	o.flags = f
	f.StringVar(&o.value, "value", "", "give later calls this `VALUE` as their result, instead of null")
	f.BoolVar(&o.closed, "closed", false, "close the keys, so that later calls fail without running")
	f.StringVar(&o.file, "file", "", "read the keys and their values from this CSV `FILE`, or - for stdin")
}

func (o *OnceRecordOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	keys, err := o.keys(a, args)
	if err != nil {
		return err
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	processed, skipped, err := c.RecordOnceKeys(ctx, workspace, keys, o.closed)
	if err != nil {
		if processed > 0 {
			a.Logf("Processed %d of %d keys. It is safe to repeat the command.", processed, len(keys))
		}
		return err
	}
	status := "succeeded"
	if o.closed {
		status = "closed"
	}
	for _, key := range slices.Sorted(maps.Keys(skipped)) {
		if skipped[key] == "running" {
			a.Logf("%s is in use by a call. Wait for it or cancel its run, and then repeat the command.", cli.Printable(key))
		} else {
			a.Logf("%s has succeeded, and keeps the result of its call. If that effect was undone, first run: coflux once forget --undone %s", cli.Printable(key), cli.Printable(quoteOnceKey(key)))
		}
	}
	recorded := processed - len(skipped)
	if err := a.Report(map[string]any{"count": recorded, "skipped": skipped}, "Recorded %s as %s.\n", human.Count(recorded, "key"), status); err != nil || len(skipped) == 0 {
		return err
	}
	return clierr.Failed(fmt.Errorf("%s could not be recorded", human.Count(len(skipped), "key")))
}

// keys returns the keys that the command line names, with their values.
func (o *OnceRecordOptions) keys(a *cli.App, args []string) ([]client.RecordedOnceKey, error) {
	hasValue := o.flags.Changed("value")
	switch {
	case o.flags.Changed("file") == (len(args) > 0):
		return nil, errors.New("pass either a KEY or --file")
	case hasValue && o.closed:
		return nil, errors.New("--value cannot be combined with --closed: a closed key has no result")
	}
	value := ""
	if hasValue {
		var err error
		if value, err = parseOnceValue(o.value); err != nil {
			return nil, fmt.Errorf("--value is not valid JSON: %w", err)
		}
	}
	if len(args) > 0 {
		return []client.RecordedOnceKey{{Key: args[0], Value: value}}, nil
	}
	return readOnceKeys(a, o.file, value)
}

// readOnceKeys reads a CSV file of keys, or stdin if the path is "-". Rows without a value get fallback.
func readOnceKeys(a *cli.App, path, fallback string) ([]client.RecordedOnceKey, error) {
	var raw []byte
	var err error
	if path == "-" {
		raw, err = io.ReadAll(a.Stdin)
	} else {
		raw, err = os.ReadFile(path)
	}
	if err != nil {
		return nil, err
	}
	keys, err := parseOnceKeys(raw, fallback)
	if err != nil {
		return nil, clierr.WithHint(fmt.Errorf("%s: %w", path, err), `write one key in each row, or a key and its value, as in: charge:A-17,"{""id"": ""ch_81""}"`)
	}
	return keys, nil
}

var (
	keyColumnTitle = regexp.MustCompile(`(?i)^([a-z]+[ _])*keys?$`)
	roundedNumber  = regexp.MustCompile(`^\d[.,]\d+E\+\d\d$`)
	hexIDLikeFloat = regexp.MustCompile(`^\d+[eE]\d+$`)
)

// parseOnceValue parses a result like an argument, but keeps an ID such as 12e3 a string.
func parseOnceValue(text string) (string, error) {
	if hexIDLikeFloat.MatchString(text) {
		return `"` + text + `"`, nil
	}
	return values.ParseArgument(text, client.Parameter{})
}

func parseOnceKeys(raw []byte, fallback string) (keys []client.RecordedOnceKey, err error) {
	text, err := decode.Clean(raw)
	if err != nil {
		return nil, err
	}
	reader := csv.NewReader(strings.NewReader(strings.ReplaceAll(text, "\r", "\n")))
	reader.Comma, reader.FieldsPerRecord = csvSeparator(text), -1
	reader.TrimLeadingSpace = reader.Comma != '\t'
	lines := map[string]int{}
	for isFirst := true; ; isFirst = false {
		row, err := reader.Read()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		line, _ := reader.FieldPos(0)
		entry, err := parseOnceRow(row, fallback)
		switch {
		case err != nil:
			return nil, fmt.Errorf("line %d: %w", line, err)
		case entry.Key == "", isFirst && keyColumnTitle.MatchString(entry.Key):
		case lines[entry.Key] > 0:
			return nil, fmt.Errorf("line %d: the key %q is also in line %d", line, entry.Key, lines[entry.Key])
		default:
			lines[entry.Key], keys = line, append(keys, entry)
		}
	}
	if len(keys) == 0 {
		return nil, errors.New("there are no keys")
	}
	return keys, nil
}

// parseOnceRow returns the key and the value of a row, or no key if the row is empty.
func parseOnceRow(row []string, fallback string) (entry client.RecordedOnceKey, err error) {
	for len(row) > 0 && strings.TrimSpace(row[len(row)-1]) == "" { // spreadsheets pad rows
		row = row[:len(row)-1]
	}
	if len(row) == 0 {
		return entry, nil
	}
	entry = client.RecordedOnceKey{Key: strings.TrimSpace(row[0]), Value: fallback}
	switch {
	case len(row) > 2:
		err = fmt.Errorf("there are %d columns instead of 1 or 2", len(row))
	case entry.Key == "":
		err = errors.New("the key is empty")
	case !utf8.ValidString(strings.Join(row, "")):
		err = errors.New("the text is not UTF-8")
	case slices.ContainsFunc(row, roundedNumber.MatchString):
		err = errors.New("a spreadsheet has rounded a number: format its column as text, and export the file again")
	case len(row) == 2:
		if entry.Value, err = parseOnceValue(strings.TrimSpace(row[1])); err != nil {
			err = fmt.Errorf("the value is not valid JSON: %w", err)
		}
	}
	return entry, err
}

// csvSeparator returns the first comma, semicolon or tab outside of quotes, which is how spreadsheets
// in different locales separate columns.
func csvSeparator(text string) rune {
	isQuoted := false
	for _, r := range text {
		if isQuoted = isQuoted != (r == '"'); !isQuoted && strings.ContainsRune(",;\t", r) {
			return r
		}
	}
	return ','
}
