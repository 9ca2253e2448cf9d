package sample

import "testing"

func TestTotal(t *testing.T) {
	if got := total("", 4, 5, 6, 1); got != 9 {
		t.Errorf("got %d", got)
	}
}

func TestReset(t *testing.T) {
	n := 1
	if reset(&n); n != 0 {
		t.Errorf("got %d", n)
	}
}
