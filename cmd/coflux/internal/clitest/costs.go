package clitest

import (
	"fmt"
	"net/http"
)

const (
	fakeCostLarge = `{"name":"shop/report","runs":12,"attempts":14,"outOfMemory":1,"cpuMs":90000,"cpuMsMedian":7000,"cpuTrend":25,"memoryHighest":2147483648,"exact":false,
		"memoryMedian":536870912,"memoryTrend":-40,"memoryMiBSeconds":4000,"readBytes":1048576,"writtenBytes":2048,"cpuMsOverTime":[90000],"memoryOverTime":[2147483648]}`
	fakeCostSmall = `{"name":"","runs":6,"attempts":6,"outOfMemory":0,"cpuMs":10000,"cpuMsMedian":150,"cpuTrend":9,"memoryHighest":0,"exact":true,
		"memoryMedian":0,"memoryTrend":null,"memoryMiBSeconds":0,"readBytes":0,"writtenBytes":0,"cpuMsOverTime":[10000],"memoryOverTime":[0]}`
	fakeCostTotal = `{"name":"","runs":18,"attempts":20,"outOfMemory":1,"cpuMs":100000,"cpuMsMedian":5000,"cpuTrend":20,"memoryHighest":2147483648,"exact":false,
		"memoryMedian":268435456,"memoryTrend":-30,"memoryMiBSeconds":4000,"readBytes":1048576,"writtenBytes":2048,"cpuMsOverTime":[100000],"memoryOverTime":[2147483648]}`
)

// costRoutes serves resource usage and records each query. The workspace "staging" has no usage.
func (n *FakeNode) costRoutes(mux *http.ServeMux, staticHandler func(string) http.HandlerFunc) {
	mux.HandleFunc("GET /api/costs", func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		n.mu.Lock()
		n.changed = append(n.changed, fmt.Sprint("costs ", query))
		n.mu.Unlock()
		rows, more, total := fakeCostLarge+","+fakeCostSmall, 0, fakeCostTotal
		switch {
		case query.Get("by") == "colour":
			Refuse(w, 400, `{"error":"bad_request","message":"cannot group costs by \"colour\"","details":{"by":"invalid"}}`)
			return
		case query.Get("runId") == "Rnone":
			Refuse(w, 404, `{"error":"not_found","message":"there is no run Rnone"}`)
			return
		case query.Get("runId") != "":
			rows, total = fakeCostSmall, fakeCostSmall
		case query.Get("workspaceId") == "W3":
			rows, total = "", "{}"
		case query.Get("limit") == "1":
			rows, more = fakeCostLarge, 1
		}
		staticHandler(fmt.Sprintf(`{"by":%q,"since":1792825523552,"until":1795417523552,"rows":[%s],"more":%d,"total":%s}`, query.Get("by"), rows, more, total))(w, r)
	})
}
