package sample

func add(a, b int) int {
	sum := a + b
	return sum
}
