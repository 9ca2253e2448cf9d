package sample

func add(a, b int) int {
	sum := a + b
	return sum
}

const limit = 10

// total adds numbers until the next one would exceed the limit.
func total(_ string, numbers ...int) (result int) {
loop:
	for _, n := range numbers {
		switch {
		case result+n > limit:
			break loop
		default:
			result = add(result, n)
		}
	}
	return
}

func reset(n *int) { *n = 0 }
