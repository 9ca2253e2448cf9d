package state

import (
	"bytes"
	"io"
	"sync"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// Codec pools the encoders and decoders of one format. A new one takes more memory than most values.
type Codec struct{ encoders, decoders sync.Pool }

type encoder struct {
	codec *codec.Encoder
	out   []byte
}

// NewCodec returns the Codec of a format.
func NewCodec(h codec.Handle) *Codec {
	c := &Codec{}
	c.encoders.New = func() any {
		e := &encoder{out: make([]byte, 0, 1<<10)}
		e.codec = codec.NewEncoderBytes(&e.out, h)
		return e
	}
	c.decoders.New = func() any { return codec.NewDecoderBytes(noData, h) }
	return c
}

// noData is the input of an idle decoder. A decoder ignores a reset to nil.
var noData = []byte{}

// Decode decodes data into v.
func (c *Codec) Decode(data []byte, v any) error {
	if len(data) == 0 {
		return io.EOF
	}
	d := c.decoders.Get().(*codec.Decoder)
	d.ResetBytes(data)
	if err := d.Decode(v); err != nil {
		return err
	}
	d.ResetBytes(noData)
	c.decoders.Put(d)
	return nil
}

// Encode returns the encoding of v in a newly allocated slice.
func (c *Codec) Encode(v any) ([]byte, error) {
	e := c.encoders.Get().(*encoder)
	e.out = e.out[:0]
	e.codec.ResetBytes(&e.out)
	if err := e.codec.Encode(v); err != nil {
		return nil, err
	}
	out := bytes.Clone(e.out)
	if cap(e.out) <= 1<<16 { // few values are larger
		c.encoders.Put(e)
	}
	return out, nil
}
