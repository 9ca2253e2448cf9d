package debugger

import (
	"bufio"
	"context"
	"io"
	"net"
	"strings"
	"testing"
)

func TestServe(t *testing.T) {
	t.Parallel()
	typed := func(context.Context) (string, error) { return "c\n", nil }
	for name, tt := range map[string]struct {
		readLine func(context.Context) (string, error)
		last     string // the reply to the input; "" if the process exits at the prompt
		output   string
		quit     bool
	}{
		"resume": {typed, `{"output": "bye", "then": "resume"}`, "(Pdb) bye", false},
		"quit":   {typed, `{"then": "quit"}`, "(Pdb) ", true},
		"Ctrl-D": {func(context.Context) (string, error) { return "", io.EOF }, "{}", "(Pdb) \n", true},
		"exit":   {func(ctx context.Context) (string, error) { <-ctx.Done(); return "", ctx.Err() }, "", "(Pdb) \n", false},
	} {
		conn, process := net.Pipe()
		go func() {
			defer process.Close()
			_, _ = io.WriteString(process, `{"output": "(Pdb) ", "then": "read"}`)
			if tt.last == "" {
				return
			}
			if line, _ := bufio.NewReader(process).ReadString('\n'); line == "c\n" {
				_, _ = io.WriteString(process, tt.last)
			}
		}()
		var out strings.Builder
		if quit := Serve(t.Context(), conn, &out, tt.readLine); quit != tt.quit || out.String() != tt.output {
			t.Errorf("%s: quit is %v after %q", name, quit, out.String())
		}
	}
}
