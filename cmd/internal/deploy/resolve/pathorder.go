package resolve

import (
	"archive/zip"
	"bytes"
	_ "embed"
	"io"
	"slices"

	"github.com/coflux-mesh/coflux/node/code/environment"
)

//go:embed pathorder.py
var pathOrderModule string

// AddPathOrder adds a generated wheel that puts the environment's packages before the PYTHONPATH of
// a node. It returns the wheel, unless the Spec already has it.
func AddPathOrder(s *environment.Spec) ([]Wheel, error) {
	if slices.Contains(s.Names, environment.PathOrderWheel) {
		return nil, nil
	}
	const info = "coflux_path_order-1.dist-info/"
	files := [][2]string{
		{"_coflux_path_order.py", pathOrderModule},
		{"zz_coflux_path_order.pth", "import _coflux_path_order\n"}, // after those that extend the path
		{info + "METADATA", "Metadata-Version: 2.1\nName: coflux-path-order\nVersion: 1\n"},
		{info + "WHEEL", "Wheel-Version: 1.0\nGenerator: coflux\nRoot-Is-Purelib: true\nTag: py3-none-any\n"},
		{info + "RECORD", ""},
	}
	for _, file := range files {
		files[len(files)-1][1] += file[0] + ",,\n"
	}
	var content bytes.Buffer
	archive := zip.NewWriter(&content)
	for _, file := range files {
		w, err := archive.Create(file[0])
		if err == nil {
			_, err = io.WriteString(w, file[1])
		}
		if err != nil {
			return nil, err
		}
	}
	if err := archive.Close(); err != nil {
		return nil, err
	}
	wheel := Wheel{Name: environment.PathOrderWheel, Key: hashOf(content.Bytes()), Tool: true, content: content.Bytes()}
	for i := range s.Targets {
		s.Targets[i].Wheels = append(s.Targets[i].Wheels, len(s.Blobs))
	}
	s.Blobs, s.Names = append(s.Blobs, wheel.Key), append(s.Names, wheel.Name)
	return []Wheel{wheel}, nil
}
