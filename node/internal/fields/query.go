package fields

import (
	"fmt"
	"net/url"
	"reflect"
	"strconv"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// DecodeQuery decodes query parameters into the struct that out points to, and returns an error for
// the first invalid one. The json tags name the parameters and mark the optional ones. Fields are
// strings or integers. An integer has the tag range:"MIN,MAX", and also default:"N" unless its
// default is 0.
func DecodeQuery(query url.Values, out any) error {
	v := reflect.ValueOf(out).Elem()
	for _, f := range typeFields(v.Type()) {
		var err error
		switch target := v.FieldByIndex(f.index).Addr().Interface().(type) {
		case *string:
			if *target = query.Get(f.name); f.required {
				_, err = RequiredParam(query, f.name)
			}
		case *int64:
			*target, err = IntParam(query, f.name, f.fallback, f.min, f.max)
		default:
			panic(fmt.Sprintf("%s: parameter %s has type %T", v.Type(), f.name, target))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// RequiredParam returns a query parameter that must not be empty.
func RequiredParam(query url.Values, name string) (string, error) {
	value := query.Get(name)
	if value == "" {
		return "", invalidParam(name, "required", "is missing")
	}
	return value, nil
}

// IntParam returns an integer query parameter in the range low to high, or fallback if it is empty.
func IntParam(query url.Values, name string, fallback, low, high int64) (int64, error) {
	value := query.Get(name)
	if value == "" {
		return fallback, nil
	}
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil || n < low || n > high {
		return 0, invalidParam(name, "invalid", fmt.Sprintf("must be an integer from %d to %d", low, high))
	}
	return n, nil
}

func invalidParam(name, code, problem string) error {
	return &apitype.Error{Code: apitype.CodeBadRequest, Message: "parameter " + name + " " + problem, Details: map[string]string{name: code}}
}
