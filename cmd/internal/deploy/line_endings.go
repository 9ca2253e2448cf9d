package deploy

// lineEndingWarnings names the executable scripts that Linux cannot start.
func (p *Project) lineEndingWarnings() (warnings []string) {
	if names := p.Bundle.CRLFScripts; len(names) > 0 {
		warnings = append(warnings, "the nodes cannot run "+listNames(names)+" as a program, because the #! line ends with CRLF. "+
			"Save such a file with LF line endings. To keep them in Git, add a line such as '*.sh text eol=lf' to .gitattributes")
	}
	if names := p.Bundle.BOMScripts; len(names) > 0 {
		warnings = append(warnings, "the nodes cannot run "+listNames(names)+" as a program, because a byte order mark precedes the #! line. "+
			"Save such a file as UTF-8 without BOM")
	}
	return warnings
}
