package transport

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
)

// A frame is
//
//	uint32 length, big endian | that many bytes of JSON
//
// An RPC connection carries frames with requests in one direction and responses in the other.
// Both are objects that start with "seq": a response repeats the sequence number of its request.
// Responses may arrive in any order.

const maxFrame = 64 << 10

func writeFrame(w io.Writer, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return writeBody(w, body)
}

func writeBody(w io.Writer, body []byte) error {
	if len(body) > maxFrame {
		return fmt.Errorf("a frame of %d bytes is too long", len(body))
	}
	_, err := w.Write(append(binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(body)), uint32(len(body))), body...))
	return err
}

func readFrame(r io.Reader, v any) error {
	body, err := readBody(r)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, v)
}

func readBody(r io.Reader) ([]byte, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint32(head[:])
	if n > maxFrame {
		return nil, fmt.Errorf("a frame of %d bytes is too long", n)
	}
	body := make([]byte, n)
	_, err := io.ReadFull(r, body)
	return body, err
}

// writeNumbered writes an object with a sequence number before its other fields.
func writeNumbered(w io.Writer, seq uint64, object any) error {
	fields, err := json.Marshal(object)
	if err != nil {
		return err
	}
	body := fmt.Appendf(nil, `{"seq":%d`, seq)
	if len(fields) > len("{}") {
		body = append(body, ',')
	}
	return writeBody(w, append(body, fields[1:]...))
}

// readNumbered reads an object and also returns its sequence number.
func readNumbered(r io.Reader) (seq uint64, object []byte, err error) {
	if object, err = readBody(r); err != nil {
		return 0, nil, err
	}
	var numbered struct {
		Seq uint64 `json:"seq"`
	}
	err = json.Unmarshal(object, &numbered)
	return numbered.Seq, object, err
}
