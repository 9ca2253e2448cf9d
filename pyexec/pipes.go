package pyexec

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// pipes holds both the parent's and the child's ends of an executor's pipes.
type pipes struct {
	cmdR, cmdW, protoR, protoW, outR, outW, errR, errW *os.File
}

func (p *pipes) all() []*os.File {
	return []*os.File{p.cmdR, p.cmdW, p.protoR, p.protoW, p.outR, p.outW, p.errR, p.errW}
}

func (p *pipes) closeChild() {
	for _, f := range []*os.File{p.cmdR, p.protoW, p.outW, p.errW} {
		if f != nil && f != p.inputGauge() {
			f.Close()
		}
	}
}

func (p *pipes) closeAll() {
	for _, f := range p.all() {
		if f != nil {
			f.Close()
		}
	}
}

func makePipes(thirdParty bool) (*pipes, error) {
	p := &pipes{}
	type pair struct{ r, w **os.File }
	pairs := []pair{{&p.cmdR, &p.cmdW}, {&p.protoR, &p.protoW}, {&p.errR, &p.errW}}
	if !thirdParty {
		pairs = append(pairs, pair{&p.outR, &p.outW})
	}
	for _, x := range pairs {
		fds, err := newPipe()
		if err != nil {
			p.closeAll()
			return nil, fmt.Errorf("cannot create a pipe: %w", err)
		}
		// Only our end is non-blocking. The flag is per end, and Python expects blocking
		// descriptors.
		ownFD := fds[0]
		if x.w == &p.cmdW {
			ownFD = fds[1]
		}
		unix.FcntlInt(uintptr(ownFD), unix.F_SETFL, unix.O_NONBLOCK)
		*x.r, *x.w = os.NewFile(uintptr(fds[0]), "|r"), os.NewFile(uintptr(fds[1]), "|w")
	}
	return p, nil
}

// childFiles returns the child's descriptors 0, 1, 2, and so on. A third-party adapter uses stdin
// and stdout for the protocol; the SDK uses 3 and 4.
func (p *pipes) childFiles(thirdParty bool, null *os.File) []*os.File {
	if thirdParty {
		return []*os.File{p.cmdR, p.protoW, p.errW}
	}
	return []*os.File{null, p.outW, p.errW, p.cmdR, p.protoW}
}
