package cli

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/flaghint"
	"github.com/coflux-mesh/coflux/node/text/escape"
)

// negativeNumber matches negative numbers. It matches no flag, since no flag begins with a digit.
var negativeNumber = regexp.MustCompile(`^-\.?\d`)

// numberMarker is prepended to negative numbers while flags are parsed. It cannot occur in a
// command-line argument.
const numberMarker = "\x00"

// Parse parses the flags in the words after a command's name and returns the positional arguments.
// Negative numbers count as arguments.
func (c *Command) Parse(flags *pflag.FlagSet, words []string) (args []string, err error) {
	words = slices.Clone(words)
	for i := 0; i < len(words) && words[i] != "--"; i++ {
		switch {
		case negativeNumber.MatchString(words[i]):
			words[i] = numberMarker + words[i]
		case valueFollows(flags, words[i]):
			i++
		}
	}
	if err := flags.Parse(words); err != nil {
		return nil, c.flagError(flags, err)
	}
	for _, arg := range flags.Args() {
		args = append(args, strings.TrimPrefix(arg, numberMarker))
	}
	return args, nil
}

// valueFollows reports whether word is a flag whose value is the next word.
func valueFollows(flags *pflag.FlagSet, word string) bool {
	if name, long := strings.CutPrefix(word, "--"); long {
		f := flags.Lookup(name)
		return f != nil && f.NoOptDefVal == ""
	}
	letters, short := strings.CutPrefix(word, "-")
	for i := 0; short && i < len(letters); i++ {
		f := flags.ShorthandLookup(letters[i : i+1])
		if f == nil || f.NoOptDefVal == "" { // the rest of the word, if any, is its value
			return f != nil && i == len(letters)-1
		}
	}
	return false
}

// flagError explains an invalid flag. In case the flag was meant as a workflow argument, it adds a
// hint on how to pass one.
func (c *Command) flagError(flags *pflag.FlagSet, err error) error {
	explained := flaghint.Explain(flags, err)
	var unknown *pflag.NotExistError
	usagePrefix, _, takesArguments := strings.Cut(c.Args, " [ARGUMENT")
	if !errors.As(err, &unknown) || !takesArguments || strings.HasPrefix(usagePrefix, "[") {
		return &UsageError{c, explained.Error()}
	}
	if name := unknown.GetSpecifiedName(); unknown.GetSpecifiedShortnames() == "" && flags.Lookup("arg") != nil {
		return clierr.WithHint(explained, fmt.Sprintf("if it is a workflow argument, use --arg %s=VALUE. 'coflux help %s' lists the flags", name, c.Name))
	}
	word := "--" + unknown.GetSpecifiedName()
	if letters := unknown.GetSpecifiedShortnames(); letters != "" {
		word = "-" + letters
	}
	return clierr.WithHint(explained, fmt.Sprintf("if it is a workflow argument, put -- before the arguments: coflux %s %s -- %s. 'coflux help %s' lists the flags", c.Name, usagePrefix, escape.ShellQuote(word), c.Name))
}
