package pipes

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Set holds both the parent's and the child's ends of an executor's pipes.
type Set struct {
	CmdR, CmdW, ProtoR, protoW, OutR, outW, ErrR, errW *os.File
}

func (p *Set) all() []*os.File {
	return []*os.File{p.CmdR, p.CmdW, p.ProtoR, p.protoW, p.OutR, p.outW, p.ErrR, p.errW}
}

// CloseChild closes the ends that the process has inherited.
func (p *Set) CloseChild() {
	for _, f := range []*os.File{p.CmdR, p.protoW, p.outW, p.errW} {
		if f != nil && f != p.InputGauge() {
			f.Close()
		}
	}
}

// CloseAll closes both ends of all pipes.
func (p *Set) CloseAll() {
	for _, f := range p.all() {
		if f != nil {
			f.Close()
		}
	}
}

// New creates the pipes of an executor. A third-party adapter has no separate pipe for stdout.
func New(thirdParty bool) (*Set, error) {
	p := &Set{}
	type pair struct{ r, w **os.File }
	pairs := []pair{{&p.CmdR, &p.CmdW}, {&p.ProtoR, &p.protoW}, {&p.ErrR, &p.errW}}
	if !thirdParty {
		pairs = append(pairs, pair{&p.OutR, &p.outW})
	}
	for _, x := range pairs {
		fds, err := newPipe()
		if err != nil {
			p.CloseAll()
			return nil, fmt.Errorf("cannot create a pipe: %w", err)
		}
		// Only our end is non-blocking. The flag is per end, and Python expects blocking
		// descriptors.
		ownFD := fds[0]
		if x.w == &p.CmdW {
			ownFD = fds[1]
		}
		unix.FcntlInt(uintptr(ownFD), unix.F_SETFL, unix.O_NONBLOCK)
		*x.r, *x.w = os.NewFile(uintptr(fds[0]), "|r"), os.NewFile(uintptr(fds[1]), "|w")
	}
	return p, nil
}

// ChildFiles returns the child's descriptors 0, 1, 2, and so on. A third-party adapter uses stdin
// and stdout for the protocol; the SDK uses 3 and 4.
func (p *Set) ChildFiles(thirdParty bool, null *os.File) []*os.File {
	if thirdParty {
		return []*os.File{p.CmdR, p.protoW, p.errW}
	}
	return []*os.File{null, p.outW, p.errW, p.CmdR, p.protoW}
}
