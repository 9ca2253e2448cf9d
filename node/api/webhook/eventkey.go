package webhook

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
)

// placeholder matches a reference to a body field in an event key template, such as {order.id}.
var placeholder = regexp.MustCompile(`\{[^{}.\s]+(\.[^{}.\s]+)*\}`)

// CheckKeyTemplate returns an error if template is not a valid event key template.
func CheckKeyTemplate(template string) error {
	if strings.ContainsAny(placeholder.ReplaceAllString(template, ""), "{}") {
		return errors.New("braces must enclose a field of the body, as in paid:{order.id}")
	}
	return nil
}

// EventKey returns template with each placeholder replaced by that field of the body.
func (s Sender) EventKey(template string, h http.Header, data []byte) (key string, err error) {
	request := newLookup(s, h, data)
	key = placeholder.ReplaceAllStringFunc(template, func(match string) string {
		field := strings.Trim(match, "{}")
		value := request.value("body:" + field)
		if value == "" && err == nil {
			err = cmp.Or(request.err, fmt.Errorf("the body has no string or number in the field %s, which the event key %s needs", field, template))
		}
		return value
	})
	return key, err
}
