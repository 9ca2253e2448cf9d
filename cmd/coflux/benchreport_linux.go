package main

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/bench"
)

// benchTargets are gate and goal by a figure's name, or its beginning, for one node and for three.
var benchTargets = map[string]map[int][2]float64{
	"W1":        {1: {10, 5}, 3: {18, 9}},
	"W2":        {1: {4, 2}, 3: {8, 4}},
	"W3":        {1: {350, 800}, 3: {250, 450}},
	"W4":        {1: {150, 300}, 3: {100, 180}},
	"W2 reused": {1: {4, 3}, 3: {8, 4}},
	"W3 reused": {1: {800, 1500}, 3: {450, 800}},
	"W6":        {1: {1.1, 1}, 3: {1.1, 1}},
}

func number(x float64) string { return strconv.FormatFloat(x, 'f', -1, 64) }

func figureRows(r *benchReport) [][]string {
	rows := [][]string{{"Workload", "Measured", "p90", "p99", "Gate", "Goal", "What"}}
	for _, f := range r.Figures {
		gate, goal := "-", "-"
		targets := benchTargets[f.Name[:2]]
		if kind := f.Name[:min(len(f.Name), 9)]; benchTargets[kind] != nil {
			targets = benchTargets[kind]
		}
		if t, ok := targets[r.Nodes]; ok {
			gate, goal = number(t[0]), number(t[1])
			switch met := func(x float64) bool { return f.Higher && f.Value >= x || !f.Higher && f.Value <= x }; {
			case met(t[1]):
				goal += " (met)"
			case met(t[0]):
				gate += " (met)"
			}
		}
		rows = append(rows, []string{f.Name, number(f.Value) + " " + f.Unit, orNone(f.P90), orNone(f.P99), gate, goal, f.What})
	}
	return rows
}

func orNone(x float64) string {
	if x == 0 {
		return "-"
	}
	return number(x)
}

func memoryText(m *bench.Memory) string {
	var nodes []string
	for _, n := range m.Nodes {
		nodes = append(nodes, number(n))
	}
	return fmt.Sprintf("nodes %s MiB, %d processes below %s MiB", strings.Join(nodes, " "), m.Children, number(m.PythonMB))
}
