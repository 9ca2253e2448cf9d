package fields

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

// Parse and Field agree with encoding/json.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{
		``, `null`, `[]`, `"a"`, `{`, `{}x`, `{"a":}`, "\x01{}", " \n{ }\t", `{"a":1,"a":"b","":null}`,
		`{"\u0061\\":"\"\\","\ud800":"\ud83d\ude00\ud800x"}`, "{\"\xff\":\"é\xff\"}",
		"{ \"a\" :\r\n-1.0e+3 , \"b\" : [ ] , \"c\" : [ true , null,{\"]\":\"}\\\\\"} , [1] ,\"\", 2 ] }",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var want map[string]json.RawMessage
		isObject := json.Unmarshal(data, &want) == nil && want != nil
		o, err := Parse(data)
		if isObject != (err == nil) || isObject && !reflect.DeepEqual(o.raw, want) {
			t.Fatalf("got %v, %v; want %q", o, err, want)
		}
		for name := range want {
			checkField[string](t, o, name)
			checkField[[]json.RawMessage](t, o, name)
		}
	})
}

func checkField[T any](t *testing.T, o *Object, name string) {
	var got, want T
	err := json.Unmarshal(o.Raw(name), &want)
	o.Ignore(name)
	if o.Field(name, &got); o.Failed(name) != (err != nil) || !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %v (%s), want %v (%v)", o.Raw(name), got, o.Message(), want, err)
	}
}

func TestOversizedShapesAreRefused(t *testing.T) {
	t.Parallel()
	many := map[int]int{}
	for i := range maxFields + 1 {
		many[i] = 0
	}
	data, _ := json.Marshal(many)
	if _, err := Parse(data); err == nil {
		t.Error("an object with too many fields was parsed")
	}
	o, err := Parse([]byte(`{"list":[` + strings.Repeat(" ", maxDecodedBytes) + `]}`))
	if err != nil {
		t.Fatal(err)
	}
	o.Field("list", new(json.RawMessage))
	if o.Err() != nil {
		t.Error(o.Err())
	}
	o.Field("list", new([]string))
	if o.Err() == nil {
		t.Error("a large list was decoded")
	}
}
