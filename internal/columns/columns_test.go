package columns

import (
	"bytes"
	"testing"
)

const help = `Do this and that, with everything that there is,
--all of it, one after the other.

  an example in the text, which is left as it is

* a list, whose lines are not
* joined, as they are no paragraph, but a list

Usage:
  do [flags]

Examples:
  do --all --slowly   # a comment moves above it
  do --all --slowly --name 'one word for the shell'

Available Commands:
  longer-name Does what it says
  short       Does much more than it says, and takes a while

Flags:
      --all    everything that there is, and what
               is still to come
  -h, --help   help for do
`

const wrapped = `Do this and that, with everything that there
is, --all of it, one after the other.

  an example in the text, which is left as it is

* a list, whose lines are not
* joined, as they are no paragraph, but a
  list

Usage:
  do [flags]

Examples:
  # a comment moves above it
  do --all --slowly
  do --all --slowly --name \
      'one word for the shell'

Available Commands:
  longer-name  Does what it says
  short        Does much more than it says,
               and takes a while

Flags:
      --all   everything that there is, and
              what is still to come
  -h, --help  help for do
`

func TestHelp(t *testing.T) {
	if got := Help(help, 44); got != wrapped {
		t.Errorf("44 columns:\n%s", got)
	}
	for _, columns := range []int{0, 10, 200} {
		if got := Help(help, columns); got != help {
			t.Errorf("%d columns:\n%s", columns, got)
		}
	}
}

func TestTables(t *testing.T) {
	if got, want := Tables("a.star  5s   what it is for, in…\nb.star  10m  short\n", 28),
		"a.star  5s   what it is for, in…\nb.star  10m  short\n"; got != want {
		t.Errorf("wrapped a column narrower than minWidth:\n%s", got)
	}
	if got, want := Tables("What comes is a table with what there is.\n\n  a  b\n", 24),
		"What comes is a table\nwith what there is.\n\n  a  b\n"; got != want {
		t.Errorf("24 columns:\n%s", got)
	}
	got := Tables("a.star  5s   what it is for, as its first line says…\nb.star  10m  short\n", 40)
	if want := "a.star  5s   what it is for, as its\n             first line says…\nb.star  10m  short\n"; got != want {
		t.Errorf("40 columns:\n%s", got)
	}
}

// The second row is wider than the first column, but has fewer characters.
func TestHelpWithWideCharacters(t *testing.T) {
	const help = "  --duration  length\n  --持続時間の長さ\n              length\n"
	if got := Help(help, 80); got != help {
		t.Errorf("got:\n%s", got)
	}
}

func TestOf(t *testing.T) {
	if n := Of(new(bytes.Buffer)); n != 0 {
		t.Errorf("a buffer has %d columns", n)
	}
}
