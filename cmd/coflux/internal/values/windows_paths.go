package values

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// pathTitle is the schema title that the Python package uses for a Path.
const pathTitle = "a path"

var (
	drive    = regexp.MustCompile(`^([A-Za-z]:|[\\/]{2}[^\\/]+[\\/])`)
	errDrive = errors.New("has a Windows drive, which the nodes do not have")
	// windowsSyntax matches at least the text that toPosixPaths changes or refuses.
	windowsSyntax = regexp.MustCompile(`\\|//|\b[A-Za-z]:`)
)

// MayHaveWindowsPaths reports whether arguments must be parsed here, because a node would not
// convert their paths.
func MayHaveWindowsPaths(args []string) bool {
	return runtime.GOOS == "windows" && slices.ContainsFunc(args, windowsSyntax.MatchString)
}

// hasPurePath reports whether an annotation names a class that states its system itself. Its schema
// is that of a Path.
func hasPurePath(annotation string) bool {
	return strings.Contains(annotation, "PureWindowsPath") || strings.Contains(annotation, "PurePosixPath")
}

// toPosixPaths converts the Windows paths in JSON text, wherever its schema expects a Path.
func toPosixPaths(text string, schema gjson.Result) (_ string, err error) {
	if !strings.Contains(schema.Raw, pathTitle) {
		return text, nil
	}
	value, variants := gjson.Parse(text), schema.Get("anyOf").Array()
	if value.Type == gjson.String && slices.ContainsFunc(variants, isPlainString) {
		return text, nil // it may not be a path
	}
	switch {
	case len(variants) > 0:
		for _, variant := range variants {
			if text, err = toPosixPaths(text, variant); err != nil {
				return "", err
			}
		}
	case value.IsArray() || value.IsObject():
		return membersToPosixPaths(value, schema)
	case value.Type == gjson.String && schema.Get("title").Str == pathTitle:
		if drive.MatchString(value.Str) {
			return "", fmt.Errorf("the path %s %w. To send the file, annotate the parameter with coflux.File. To send only its name, use str", value.Str, errDrive)
		}
		if strings.Contains(value.Str, `\`) {
			converted, err := json.Marshal(strings.ReplaceAll(value.Str, `\`, "/"))
			return string(converted), err
		}
	}
	return text, nil
}

func isPlainString(schema gjson.Result) bool {
	return len(schema.Map()) == 1 && schema.Get("type").Str == "string"
}

// membersToPosixPaths applies toPosixPaths to the members of an array or object, in their order.
func membersToPosixPaths(value, schema gjson.Result) (string, error) {
	var members []string
	for key, member := range value.ForEach {
		prefix, specific, general := "", schema.Get(fmt.Sprint("prefixItems.", len(members))), schema.Get("items")
		if value.IsObject() {
			prefix, specific, general = key.Raw+":", schema.Get("properties").Map()[key.Str], schema.Get("additionalProperties")
		}
		if !specific.Exists() {
			specific = general
		}
		text, err := toPosixPaths(member.Raw, specific)
		if err != nil {
			return "", err
		}
		members = append(members, prefix+text)
	}
	if value.IsObject() {
		return "{" + strings.Join(members, ",") + "}", nil
	}
	return "[" + strings.Join(members, ",") + "]", nil
}
