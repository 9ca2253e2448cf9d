package resolve

import "path/filepath"

// Interpreter returns the Python of the environment of the project in dir, or "" if it has none.
func (v Venv) Interpreter(dir string) string {
	if v.python == "" {
		return ""
	}
	return filepath.Join(absPath(dir, v.name), "bin", "python")
}
