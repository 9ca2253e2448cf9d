// Package suggest finds out how much names differ, to suggest what may have been meant.
package suggest

// Distance is how many letters have to be changed, added or removed to make one name of the other.
func Distance(from, to string) int {
	row := make([]int, len(to)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(from) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(to) {
			cost := diagonal
			if from[i] != to[j] {
				cost = 1 + min(diagonal, row[j], row[j+1])
			}
			diagonal, row[j+1] = row[j+1], cost
		}
	}
	return row[len(to)]
}

// Closest is the one of the known names that a name with a slip of the keyboard most probably means; "" if none is near.
func Closest(name string, known []string) (meant string) {
	least := 2 // letters that differ
	if len(name) > 4 {
		least = 3
	}
	for _, one := range known {
		if differs := Distance(name, one); differs < min(least, len(one)) {
			meant, least = one, differs
		}
	}
	return meant
}
