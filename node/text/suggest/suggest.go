// Package suggest measures how much names differ, for "did you mean" suggestions.
package suggest

// Distance returns the Levenshtein distance between two names: the number of letters that must be
// changed, added or removed to turn one into the other.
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

// Closest returns the entry of known that is most similar to name, or "" if none is close.
func Closest(name string, known []string) (closest string) {
	threshold := 2 // exclusive limit on the edit distance
	if len(name) > 4 {
		threshold = 3
	}
	for _, candidate := range known {
		if distance := Distance(name, candidate); distance < min(threshold, len(candidate)) {
			closest, threshold = candidate, distance
		}
	}
	return closest
}
