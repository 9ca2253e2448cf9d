package protocol

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

const tracebackHeader = "Traceback (most recent call last):"

var frameLine = regexp.MustCompile(`^\s*File "(.*)", line (\d+), in (.*)$`)

// ParseTraceback splits a Python traceback into frames. A line between frames, which names a
// chained exception, becomes a frame with only Code, as does a traceback without frames. The last
// lines are the error's type and message.
func ParseTraceback(text string) []Frame {
	if strings.TrimSpace(text) == "" {
		return nil
	}
	var frames []Frame
	var separators []Frame
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		m := frameLine.FindStringSubmatch(strings.TrimRight(line, "\r"))
		if m == nil {
			if frames != nil && line != "" && !strings.HasPrefix(line, "    ") && !strings.HasPrefix(line, tracebackHeader) {
				separators = append(separators, Frame{Code: strings.TrimSpace(line)})
			}
			continue
		}
		frames, separators = append(frames, separators...), nil
		n, _ := strconv.Atoi(m[2])
		f := Frame{File: m[1], Line: n, Name: m[3]}
		if i+1 < len(lines) && strings.HasPrefix(lines[i+1], "    ") && frameLine.FindString(lines[i+1]) == "" {
			f.Code = strings.TrimSpace(lines[i+1])
		}
		frames = append(frames, f)
	}
	if frames == nil {
		return []Frame{{Code: text}}
	}
	return frames
}

// FormatTraceback is the inverse of ParseTraceback.
func FormatTraceback(frames []Frame) string {
	if len(frames) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString(tracebackHeader + "\n")
	for _, f := range frames {
		if f.File == "" && f.Name == "" {
			for _, line := range strings.Split(strings.TrimSpace(f.Code), "\n") {
				fmt.Fprintf(&b, "  File \"\", line 0, in \n    %s\n", line)
			}
			continue
		}
		fmt.Fprintf(&b, "  File \"%s\", line %d, in %s\n", f.File, f.Line, f.Name)
		if f.Code != "" {
			fmt.Fprintf(&b, "    %s\n", f.Code)
		}
	}
	return b.String()
}
