// Reencode is built in the source of a release. It reads a JSON list of runs, each with one row,
// and prints the unknown fields of the rows whose digest is not always the same in that release.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func main() {
	var runs []struct {
		ID  string
		Row state.Effect
	}
	if err := json.NewDecoder(os.Stdin).Decode(&runs); err != nil {
		log.Fatal(err)
	}
	for _, run := range runs {
		view, err := state.NewView([]state.Effect{run.Row})
		if err != nil {
			log.Fatal(err)
		}
		digests := map[uint64]bool{}
		for range 1000 {
			rows, digest, err := state.EncodeRun(view, run.ID)
			if len(rows) != 1 {
				log.Fatalf("cannot encode the row of %v: %v", run.Row.Table, err)
			}
			digests[digest] = true
		}
		if len(digests) == 1 {
			continue
		}
		for row := range view.RunRows(run.ID) {
			for name := range row.(interface{ CodecMissingFields() map[string]any }).CodecMissingFields() {
				fmt.Printf("%v.%s\n", run.Row.Table, name)
			}
		}
	}
}
