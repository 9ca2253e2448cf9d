package state

import (
	"bytes"
	"reflect"
	"testing"
)

func TestDecodedValuesSurviveReuseOfTheDecoder(t *testing.T) {
	t.Parallel()
	c := NewCodec(msgpack)
	var want, got []Value
	for size := range 80 {
		want = append(want, Value{Data: bytes.Repeat([]byte{byte(size)}, size+1)})
		data, err := c.Encode(want[size])
		if err != nil {
			t.Fatal(err)
		}
		if c.Decode(data[:len(data)-1], &Value{}) == nil || c.Decode(nil, &Value{}) == nil {
			t.Fatal("incomplete data was decoded")
		}
		got = append(got, Value{})
		if err := c.Decode(data, &got[size]); err != nil {
			t.Fatal(err)
		}
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
