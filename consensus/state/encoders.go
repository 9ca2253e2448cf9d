package state

import (
	"bytes"
	"sync"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// Encoders is a pool of encoders. A new encoder takes more memory than most encoded values.
type Encoders struct{ pool sync.Pool }

type encoder struct {
	codec *codec.Encoder
	out   []byte
}

// NewEncoders returns a pool of encoders for one format.
func NewEncoders(h codec.Handle) *Encoders {
	return &Encoders{pool: sync.Pool{New: func() any {
		e := &encoder{out: make([]byte, 0, 1<<10)}
		e.codec = codec.NewEncoderBytes(&e.out, h)
		return e
	}}}
}

// Encode returns the encoding of v in a newly allocated slice.
func (s *Encoders) Encode(v any) ([]byte, error) {
	e := s.pool.Get().(*encoder)
	e.out = e.out[:0]
	e.codec.ResetBytes(&e.out)
	if err := e.codec.Encode(v); err != nil {
		return nil, err
	}
	out := bytes.Clone(e.out)
	if cap(e.out) <= 1<<16 { // few values are larger
		s.pool.Put(e)
	}
	return out, nil
}
