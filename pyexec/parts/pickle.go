package parts

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"
)

// Opcodes of pickle protocol 5, named as in Python's pickletools.
const (
	opProto5     = "\x80\x05"
	opBinBytes8  = "\x8e"
	opByteArray8 = "\x96"
	opDict       = "d"
	opGet        = "g"
	opGlobal     = "c"
	opList       = "l"
	opMark       = "("
	opMemoize    = "\x94"
	opNewObjEx   = "\x92"
	opPop        = "0"
	opReduce     = "R"
	opStop       = "."
	opTuple1     = "\x85"
	opUnicode    = "V"
)

// Opener returns the content of a source, and its size.
type Opener func(source string) (content io.ReadCloser, size int64, err error)

// OpenFile is the Opener for sources that are paths.
func OpenFile(path string) (io.ReadCloser, int64, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, 0, err
	}
	file, err := os.Open(path)
	return file, info.Size(), err
}

// Write streams the joined pickle to w. Loading it needs only the standard library, and the
// packages of the pickled objects.
func (p Plan) Write(w io.Writer, open Opener) error {
	out := bufio.NewWriter(w) // keeps the first error for Flush
	out.WriteString(opProto5)
	for i, o := range p {
		if i > 0 {
			out.WriteString(opMemoize + opPop)
		}
		if err := o.write(out, open); err != nil {
			return err
		}
	}
	out.WriteString(opStop)
	return out.Flush()
}

// Overhead returns the size of the joined pickle without the content of its sources.
func (p Plan) Overhead() int64 {
	var out bytes.Buffer
	_ = p.Write(&out, func(string) (io.ReadCloser, int64, error) { return io.NopCloser(&bytes.Reader{}), 0, nil }) // cannot fail
	return int64(out.Len())
}

// write writes the opcodes that push the object. For a pickle, they evaluate
// functools.partial(pickle.loads, buffers=[...])(content).
func (o object) write(out *bufio.Writer, open Opener) error {
	content, size, err := open(o.source)
	if err != nil {
		return err
	}
	defer content.Close()
	if o.kind == kindPickle {
		out.WriteString(opGlobal + "functools\npartial\n" + opGlobal + "pickle\nloads\n" + opTuple1)
		out.WriteString(opMark + opUnicode + "buffers\n" + opMark)
		for _, part := range o.parts {
			fmt.Fprintf(out, "%s%d\n", opGet, part)
		}
		out.WriteString(opList + opDict + opNewObjEx)
	}
	opcode := opBinBytes8
	if o.kind == kindBytearray {
		opcode = opByteArray8
	}
	out.Write(binary.LittleEndian.AppendUint64([]byte(opcode), uint64(size)))
	n, err := io.Copy(out, content)
	if err != nil {
		return err
	}
	if n != size {
		return fmt.Errorf("%s has %d bytes instead of %d", o.source, n, size)
	}
	if o.kind == kindPickle {
		out.WriteString(opTuple1 + opReduce)
	}
	return nil
}
