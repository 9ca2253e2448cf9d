package apitype

import (
	"fmt"
	"slices"
	"strings"
)

// Traceback returns the error as Python prints it.
func (f *Failure) Traceback() string { return f.traceback(false) }

// Folded returns the traceback with each sequence of library frames collapsed to one line. The last
// frame of a sequence is kept, because it raised the error.
func (f *Failure) Folded() string { return f.traceback(true) }

func (f *Failure) traceback(fold bool) string {
	if f == nil {
		return "error"
	}
	var b strings.Builder
	if len(f.Frames) > 0 {
		b.WriteString("Traceback (most recent call last):\n")
	}
	fold = fold && slices.ContainsFunc(f.Frames, Frame.isUserCode)
	for i := 0; i < len(f.Frames); i++ {
		end := i
		for fold && end < len(f.Frames) && f.Frames[end].File != "" && !f.Frames[end].isUserCode() {
			end++
		}
		if hidden := end - 1 - i; hidden > 1 {
			fmt.Fprintf(&b, "  ... %d calls inside libraries ...\n", hidden)
			i += hidden
		}
		b.WriteString(formatFrame(f.Frames[i]))
	}
	return b.String() + f.Text()
}

// Text returns the last line of the traceback. For an error that was not caused by an exception, it
// returns only the message.
func (f *Failure) Text() string {
	switch {
	case f.Message == "":
		return f.TypeName()
	case f.Type == "internal":
		return f.Message
	}
	return f.TypeName() + ": " + f.Message
}

// formatFrame formats a frame as Python prints it. A frame without a file is either a separator
// line between two tracebacks, or a heading that names the step that the following frames belong
// to.
func formatFrame(f Frame) string {
	var name, code string
	if f.Name != nil {
		name = *f.Name
	}
	if f.Code != nil {
		code = *f.Code
	}
	switch {
	case f.File == "" && name == "":
		return code + "\n"
	case f.File == "":
		return "in " + name + ":\n"
	}
	text := fmt.Sprintf("  File \"%s\", line %d", f.File, f.Line)
	if name != "" {
		text += ", in " + name
	}
	if code != "" {
		text += "\n    " + code
	}
	return text + "\n"
}

// TypeName returns the error's type as Python prints it. Built-in types have no module prefix.
func (f *Failure) TypeName() string {
	if strings.HasPrefix(f.Type, "coflux._") { // users import it from coflux
		return f.Type[strings.LastIndexByte(f.Type, '.')+1:]
	}
	return strings.TrimPrefix(f.Type, "builtins.")
}
