package apitype

import (
	"encoding/json"
	"fmt"
)

// TagValues are the values of one tag.
type TagValues []string

// UnmarshalJSON accepts a string, a boolean or a list of strings.
func (v *TagValues) UnmarshalJSON(data []byte) error {
	var value any
	if err := json.Unmarshal(data, &value); err != nil {
		return err
	}
	switch scalar := value.(type) {
	case string:
		*v = []string{scalar}
		return nil
	case bool:
		*v = []string{fmt.Sprint(scalar)}
		return nil
	}
	var list []string
	if json.Unmarshal(data, &list) != nil || list == nil {
		return fmt.Errorf("the values of a tag must be a string, true, false or a list of strings, not %.100s", data)
	}
	*v = list
	return nil
}
