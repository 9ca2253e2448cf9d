package deploy

// lineEndingWarnings names the executable scripts that Linux cannot start.
func (p *Project) lineEndingWarnings() []string {
	if len(p.Bundle.CRLFScripts) == 0 {
		return nil
	}
	return []string{"the nodes cannot run " + listNames(p.Bundle.CRLFScripts) + " as a program, because the #! line ends with CRLF. " +
		"Save such a file with LF line endings. To keep them in Git, add a line such as '*.sh text eol=lf' to .gitattributes"}
}
