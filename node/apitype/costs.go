package apitype

import (
	"encoding/csv"
	"io"
	"strconv"
	"strings"
	"unicode"
)

// Usage is the resource usage of an execution and its child processes. Sizes are in bytes.
type Usage struct {
	CPUMs        float64 `json:"cpuMs"` // CPU time
	ReadBytes    int64   `json:"readBytes"`
	WrittenBytes int64   `json:"writtenBytes"`
	// Memory is the peak memory usage. It is a lower bound unless Exact is set. It is omitted for a
	// call that did not raise the peak of the process in which it ran.
	Memory int64 `json:"memory,omitempty"`
	Exact  bool  `json:"exact,omitempty"`
	// MemoryOf is the memory that was available: the execution's limit, or else the memory of its
	// node. It is omitted if Memory is below 64 MiB.
	MemoryOf int64 `json:"memoryOf,omitempty"`
	// OutOfMemory indicates that the kernel killed one of its processes because the machine ran out
	// of memory.
	OutOfMemory bool `json:"outOfMemory,omitempty"`
}

// Costs is the resource usage of the finished attempts of a set of runs.
type Costs struct {
	By    string `json:"by"`    // what the rows are grouped by
	Since int64  `json:"since"` // start of the period in which the runs were started, ms
	Until int64  `json:"until"`
	Rows  []Cost `json:"rows"` // ordered by CPU time, highest first
	More  int    `json:"more"` // number of omitted rows; the total includes them
	Total Cost   `json:"total"`
	// Pools is omitted if runs are selected by anything but their time.
	Pools []PoolCost `json:"pools,omitempty"`
	// Advice has a sentence for each task that spent most of its time on an import in its latest run.
	Advice []string `json:"advice,omitempty"`
}

// Cost is the resource usage of one workflow, task, user, label or node. Sizes are in bytes.
type Cost struct {
	Name        string `json:"name"` // empty for runs without a user or label
	Runs        int    `json:"runs"`
	Attempts    int    `json:"attempts"`
	OutOfMemory int    `json:"outOfMemory"` // number of attempts that ran out of memory
	CPUMs       int64  `json:"cpuMs"`       // total CPU time
	CPUMsMedian int64  `json:"cpuMsMedian"` // median per run
	// CPUTrend is the percentage by which the median of the later half of the runs exceeds the
	// median of the earlier half. It is null for fewer than six runs.
	CPUTrend *int `json:"cpuTrend"`
	// MemoryHighest is the peak memory usage of any one attempt. It is a lower bound unless Exact
	// is set.
	MemoryHighest int64 `json:"memoryHighest"`
	Exact         bool  `json:"exact"`
	MemoryMedian  int64 `json:"memoryMedian"` // median of each run's peak
	MemoryTrend   *int  `json:"memoryTrend"`  // like cpuTrend
	// MemoryMiBSeconds is the sum of each attempt's peak memory multiplied by its duration.
	MemoryMiBSeconds int64 `json:"memoryMiBSeconds"`
	ReadBytes        int64 `json:"readBytes"`
	WrittenBytes     int64 `json:"writtenBytes"`
	// CPUMsOverTime and MemoryOverTime hold the sum and the peak, respectively, for each of 30
	// equal intervals of the period.
	CPUMsOverTime  []int64 `json:"cpuMsOverTime"`
	MemoryOverTime []int64 `json:"memoryOverTime"`
}

// WriteCSV writes the rows as CSV. All numbers are integers, because decimal separators differ by
// locale.
func (c Costs) WriteCSV(w io.Writer) error {
	lines := [][]string{{escapeCell(c.By), "runs", "attempts", "out_of_memory", "processor_ms", "processor_ms_median", "processor_trend_percent", "memory_bytes_median",
		"memory_bytes_highest", "memory_exact", "memory_trend_percent", "memory_mib_seconds", "read_bytes", "written_bytes"}}
	formatInt := func(n int64) string { return strconv.FormatInt(n, 10) }
	formatPercent := func(n *int) string {
		if n == nil {
			return ""
		}
		return strconv.Itoa(*n)
	}
	for _, r := range c.Rows {
		lines = append(lines, []string{escapeCell(r.Name), strconv.Itoa(r.Runs), strconv.Itoa(r.Attempts), strconv.Itoa(r.OutOfMemory), formatInt(r.CPUMs), formatInt(r.CPUMsMedian), formatPercent(r.CPUTrend),
			formatInt(r.MemoryMedian), formatInt(r.MemoryHighest), strconv.FormatBool(r.Exact), formatPercent(r.MemoryTrend), formatInt(r.MemoryMiBSeconds), formatInt(r.ReadBytes), formatInt(r.WrittenBytes)})
	}
	if _, err := io.WriteString(w, "\ufeff"); err != nil { // Excel needs the BOM to detect UTF-8
		return err
	}
	return csv.NewWriter(w).WriteAll(lines)
}

// escapeCell escapes a string so that spreadsheets do not read it as a formula, number or date.
// Some spreadsheets also start a new cell after a semicolon or tab.
func escapeCell(text string) string {
	var b strings.Builder
	atStart := true
	for i, r := range text {
		if atStart && (strings.ContainsRune(`=+-@"`, r) || i == 0 && !unicode.IsLetter(r) && r != '_') {
			b.WriteByte('\'')
		}
		b.WriteRune(r)
		atStart = strings.ContainsRune(";\t\r\n", r) || atStart && r == ' '
	}
	return b.String()
}

// ForgetMemoryRequest is the body of POST /api/forget_memory.
type ForgetMemoryRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Module      string `json:"module" check:"text"`
	Target      string `json:"target" check:"text"` // name of the task or workflow
	Idempotent
}
