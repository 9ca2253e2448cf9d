package wire

import (
	"bytes"
	"reflect"
	"runtime"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// seedFrames returns an empty frame of each kind, and some with content.
func seedFrames() []*Frame {
	value := state.Value{Data: []byte(`[1,"a"]`)}
	frames := []*Frame{
		{Hello: &Hello{Fresh: true, Held: []string{"R1:1:1"}, Demand: map[string]int64{"R1:1:1/0": -1}}},
		{Request: &Request{ID: 1 << 40, Body: []byte("body")}},
		{Assign: &Assign{Execution: "R1:1:1", Arguments: []state.Value{value}, GPUs: []int{1}, Env: map[string]string{"A": "b"}}},
		{Check: &Check{ID: "c", Frame: &Frame{Outcome: &Outcome{Result: &state.Result{Value: &value}}}}},
		{ValuesKeys: make([]byte, 32)},
	}
	for field := range reflect.TypeFor[Frame]().Fields() {
		if field.Type.Kind() == reflect.Pointer {
			frame := &Frame{}
			reflect.ValueOf(frame).Elem().FieldByIndex(field.Index).Set(reflect.New(field.Type.Elem()))
			frames = append(frames, frame)
		}
	}
	return frames
}

// FuzzDecodeFrames decodes arbitrary messages. Memory use must follow from the size of the message,
// not from the lengths that it declares. Accepted frames must survive another encoding, because a
// node relays the frames of its workers.
func FuzzDecodeFrames(f *testing.F) {
	for _, frame := range seedFrames() {
		data, err := EncodeFrames([]*Frame{frame, {Renew: &Renew{Seq: 1}}})
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Add([]byte("\x91\xc0"))                                                        // a nil frame
	f.Add([]byte("\xdd\x04\x00\x00\x00\x80"))                                        // declares 2^26 frames
	f.Add([]byte("\x91\x81\xa2vk\xc6\x10\x00\x00\x00"))                              // declares 2^28 bytes
	f.Add([]byte("\x91\x81\xa2vk\xdd\x10\x00\x00\x00"))                              // the same, as an array
	f.Add(append([]byte{0x91}, bytes.Repeat([]byte("\x81\xa2ck\x81\xa1f"), 600)...)) // nested checks
	f.Fuzz(func(t *testing.T, data []byte) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		frames, err := DecodeFrames(data)
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 32<<20+4096*uint64(len(data)) {
			t.Errorf("allocated %d bytes for a message of %d", allocated, len(data))
		}
		if err != nil {
			return
		}
		if len(frames) == 0 || slices.Contains(frames, nil) {
			t.Fatalf("accepted %v", frames)
		}
		encoded, err := EncodeFrames(frames)
		if err != nil {
			t.Fatal(err)
		}
		relayed, err := DecodeFrames(encoded)
		if err != nil {
			t.Fatal(err)
		}
		if reflect.DeepEqual(frames, relayed) {
			return // much faster than cmp
		}
		unexported := cmp.Exporter(func(reflect.Type) bool { return true })
		if diff := cmp.Diff(frames, relayed, cmpopts.EquateEmpty(), cmpopts.EquateNaNs(), unexported); diff != "" {
			t.Errorf("the frames have changed (-received +relayed): %s", diff)
		}
	})
}
