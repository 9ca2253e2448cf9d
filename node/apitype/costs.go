package apitype

import (
	"encoding/csv"
	"io"
	"strconv"
	"strings"
	"unicode"
)

// Usage is the resource usage of an execution and its child processes. Sizes are bytes.
type Usage struct {
	CPUMs        float64 `json:"cpuMs"` // CPU time
	ReadBytes    int64   `json:"readBytes"`
	WrittenBytes int64   `json:"writtenBytes"`
	// Memory is the most that it had at once. It may have had more, unless Exact is set. It is left
	// out for a call in a process that had as much before.
	Memory int64 `json:"memory,omitempty"`
	Exact  bool  `json:"exact,omitempty"`
	// MemoryOf is how much it could have had: its limit, or else the memory of its node. It is left
	// out if Memory is below 64 MiB.
	MemoryOf int64 `json:"memoryOf,omitempty"`
	// OutOfMemory says that the kernel has ended one of its processes because the machine had no
	// more memory.
	OutOfMemory bool `json:"outOfMemory,omitempty"`
}

// Costs is the resource usage of the finished attempts of some runs.
type Costs struct {
	By    string `json:"by"`
	Since int64  `json:"since"` // the runs were started from then on, ms
	Until int64  `json:"until"`
	Rows  []Cost `json:"rows"` // those with the most CPU time first
	More  int    `json:"more"` // rows that were left out; the total has them
	Total Cost   `json:"total"`
}

// Cost is the resource usage of one workflow, task, person, label or node. Sizes are bytes.
type Cost struct {
	Name        string `json:"name"` // empty for runs without a person or label
	Runs        int    `json:"runs"`
	Attempts    int    `json:"attempts"`
	OutOfMemory int    `json:"outOfMemory"` // attempts
	CPUMs       int64  `json:"cpuMs"`       // CPU time of all of them
	CPUMsMedian int64  `json:"cpuMsMedian"` // of a run
	// CPUTrend is by how many percent the median of the later half of the runs is above that of the
	// earlier half; null for fewer than six runs.
	CPUTrend *int `json:"cpuTrend"`
	// MemoryHighest is the most that one attempt had. It may have had more, unless Exact is set.
	MemoryHighest int64 `json:"memoryHighest"`
	Exact         bool  `json:"exact"`
	MemoryMedian  int64 `json:"memoryMedian"` // of the highest in each run
	MemoryTrend   *int  `json:"memoryTrend"`  // like cpuTrend
	// MemoryMiBSeconds is the highest memory of each attempt times its duration, added up.
	MemoryMiBSeconds int64 `json:"memoryMiBSeconds"`
	ReadBytes        int64 `json:"readBytes"`
	WrittenBytes     int64 `json:"writtenBytes"`
	// CPUMsOverTime and MemoryOverTime have the sum and the highest value for each of 30 equal
	// parts of the time.
	CPUMsOverTime  []int64 `json:"cpuMsOverTime"`
	MemoryOverTime []int64 `json:"memoryOverTime"`
}

// WriteCSV writes the rows as CSV. All numbers are integers, because decimal separators differ by
// locale.
func (c Costs) WriteCSV(w io.Writer) error {
	lines := [][]string{{cell(c.By), "runs", "attempts", "out_of_memory", "processor_ms", "processor_ms_median", "processor_trend_percent", "memory_bytes_median",
		"memory_bytes_highest", "memory_exact", "memory_trend_percent", "memory_mib_seconds", "read_bytes", "written_bytes"}}
	whole := func(n int64) string { return strconv.FormatInt(n, 10) }
	percent := func(n *int) string {
		if n == nil {
			return ""
		}
		return strconv.Itoa(*n)
	}
	for _, r := range c.Rows {
		lines = append(lines, []string{cell(r.Name), strconv.Itoa(r.Runs), strconv.Itoa(r.Attempts), strconv.Itoa(r.OutOfMemory), whole(r.CPUMs), whole(r.CPUMsMedian), percent(r.CPUTrend),
			whole(r.MemoryMedian), whole(r.MemoryHighest), strconv.FormatBool(r.Exact), percent(r.MemoryTrend), whole(r.MemoryMiBSeconds), whole(r.ReadBytes), whole(r.WrittenBytes)})
	}
	if _, err := io.WriteString(w, "\ufeff"); err != nil { // without it, Excel does not take the file for UTF-8
		return err
	}
	return csv.NewWriter(w).WriteAll(lines)
}

// cell escapes a string so that spreadsheets do not read it as a formula, number or date. Some also
// start a cell after a semicolon or tab.
func cell(text string) string {
	var b strings.Builder
	begins := true
	for i, r := range text {
		if begins && (strings.ContainsRune(`=+-@"`, r) || i == 0 && !unicode.IsLetter(r) && r != '_') {
			b.WriteByte('\'')
		}
		b.WriteRune(r)
		begins = strings.ContainsRune(";\t\r\n", r) || begins && r == ' '
	}
	return b.String()
}

// CostsQuery is the query of GET /api/costs and GET /api/costs.csv.
type CostsQuery struct {
	WorkspaceID string `json:"workspaceId"`
	By          string `json:"by,omitempty"`       // workflow, task, run, person, node, label, or label:NAME; workflow if not given
	RunID       string `json:"runId,omitempty"`    // only this run, whatever else selects runs
	Since       int64  `json:"since,omitempty"`    // runs that were created then or later, ms; 30 days before until if not given
	Until       int64  `json:"until,omitempty"`    // and earlier than this
	Workflow    string `json:"workflow,omitempty"` // this and the next two as for /api/runs
	Status      string `json:"status,omitempty"`
	Search      string `json:"search,omitempty"`
	Limit       int    `json:"limit,omitempty"` // of the rows; 100 if not given, and none for the file
	ReadQuery
}
