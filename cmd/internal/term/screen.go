// Package term renders styled lines and tables for a terminal, and redraws them in place.
package term

import (
	"fmt"
	"io"
	"strings"

	"github.com/coflux-mesh/coflux/node/text/escape"
)

// Styles of a span, as ANSI SGR parameters.
const (
	StylePlain  = ""
	StyleBold   = "1"
	StyleDim    = "2"
	StyleRed    = "31"
	StyleGreen  = "32"
	StyleYellow = "33"
	StyleCyan   = "36"
)

// Span is a piece of a line in one style.
type Span struct{ Style, Text string }

// Plain returns a span without a style.
func Plain(text string) Span { return Span{StylePlain, text} }

// Bold returns a span of bold text.
func Bold(text string) Span { return Span{StyleBold, text} }

// Dim returns a span of dim text.
func Dim(text string) Span { return Span{StyleDim, text} }

// Red returns a span of red text.
func Red(text string) Span { return Span{StyleRed, text} }

// Green returns a span of green text.
func Green(text string) Span { return Span{StyleGreen, text} }

// Yellow returns a span of yellow text.
func Yellow(text string) Span { return Span{StyleYellow, text} }

// Cyan returns a span of cyan text.
func Cyan(text string) Span { return Span{StyleCyan, text} }

// Line is a row of text without a trailing newline.
type Line []Span

// Render returns the line, truncated to width runes (0 = no limit).
func (l Line) Render(width int, color bool) string {
	var b strings.Builder
	remaining := width
	for _, s := range l {
		text := escape.Text(strings.ReplaceAll(s.Text, "\n", " "))
		if width > 0 {
			runes := []rune(text)
			if len(runes) > remaining {
				text = string(runes[:max(remaining-1, 0)]) + "…"
				if remaining <= 0 {
					text = ""
				}
			}
			remaining -= min(len(runes), max(remaining, 0))
		}
		if text == "" {
			continue
		}
		if color && s.Style != StylePlain {
			text = "\x1b[" + s.Style + "m" + text + "\x1b[0m"
		}
		b.WriteString(text)
	}
	return b.String()
}

// wrap breaks a line at spaces so that each row fits width. Continuation rows are indented slightly
// more than the first row.
func (l Line) wrap(width int) (rows []Line) {
	var row Line
	column, indent := 0, -1
	for _, s := range l {
		for _, word := range strings.SplitAfter(escape.Text(strings.ReplaceAll(s.Text, "\n", " ")), " ") {
			wordWidth := Width(strings.TrimSpace(word))
			if indent < 0 && wordWidth > 0 {
				indent = min(column+4, width/2)
			}
			if column > indent && indent >= 0 && column+wordWidth > width {
				row[len(row)-1].Text = strings.TrimRight(row[len(row)-1].Text, " ")
				rows, row, column = append(rows, row), Line{Plain(strings.Repeat(" ", indent))}, indent
			}
			row = append(row, Span{s.Style, word})
			column += Width(word)
		}
	}
	return append(rows, row)
}

// Wrap breaks the lines that are too wide.
func Wrap(lines []Line, width int) (wrapped []Line) {
	for _, l := range lines {
		if Width(l.Render(0, false)) <= width {
			wrapped = append(wrapped, l)
		} else {
			wrapped = append(wrapped, l.wrap(width)...)
		}
	}
	return wrapped
}

// Screen redraws a block of lines in place on a terminal.
type Screen struct {
	Out   io.Writer
	Size  func() (width, height int)
	Plain bool // no colors or other styles
	drawn int  // number of lines currently drawn
}

// Draw replaces the previously drawn lines, truncating the new ones to the terminal's size.
func (s *Screen) Draw(lines []Line) {
	width, height := s.Size()
	var b strings.Builder
	s.clear(&b)
	visible := lines
	if limit := max(height-1, 1); len(lines) > limit {
		visible = append(append([]Line{}, lines[:limit-1]...), Line{Dim(fmt.Sprintf("… %d more", len(lines)-limit+1))})
	}
	for _, l := range visible {
		b.WriteString(l.Render(width-1, !s.Plain) + "\n")
	}
	s.drawn = len(visible)
	_, _ = io.WriteString(s.Out, b.String())
}

// Finish replaces the previously drawn lines with all of lines, without truncation.
func (s *Screen) Finish(lines []Line) {
	var b strings.Builder
	s.clear(&b)
	for _, l := range lines {
		b.WriteString(l.Render(0, !s.Plain) + "\n")
	}
	_, _ = io.WriteString(s.Out, b.String())
}

// Print writes lines, without truncation, above whatever is drawn next.
func (s *Screen) Print(lines []Line) {
	if len(lines) > 0 {
		s.Finish(lines)
	}
}

// Prompt writes a prompt below the drawn lines.
func (s *Screen) Prompt(text string) { _, _ = io.WriteString(s.Out, escape.Text(text)) }

// Keep leaves the drawn lines and the prompt below them on the terminal. If the user answered,
// their input has already ended the prompt's line.
func (s *Screen) Keep(answered bool) {
	if !answered {
		_, _ = io.WriteString(s.Out, "\n")
	}
	s.drawn = 0
}

func (s *Screen) clear(b *strings.Builder) {
	if s.drawn > 0 {
		fmt.Fprintf(b, "\x1b[%dA", s.drawn)
	}
	b.WriteString("\r\x1b[J")
	s.drawn = 0
}
