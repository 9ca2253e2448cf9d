#!/bin/sh
# Installs coflux and its link coflux-node from a release, after verifying the archive's checksum.
set -eu

usage() {
	cat <<END
Usage: sh install.sh [--from FOLDER|URL] [--to FOLDER]

  --from  location of SHA256SUMS and the archives. Default: this script's folder if it contains
          them, otherwise $latest
  --to    installation folder. Default: ~/.local/bin, or /usr/local/bin for root
END
}

fail() {
	printf 'install.sh: %s\n' "$*" >&2
	exit 1
}

# fetch NAME copies a release file into the scratch directory.
fetch() {
	case $from in
	http://* | https://*)
		if command -v curl >/dev/null; then
			curl -fsSL -o "$scratch/$1" "$from/$1"
		elif command -v wget >/dev/null; then
			wget -q -O "$scratch/$1" "$from/$1"
		else
			fail "downloads need curl or wget: install one of them, or pass a local folder to --from"
		fi
		;;
	*) cp -- "$from/$1" "$scratch/$1" 2>/dev/null ;;
	esac || fail "$from/$1 cannot be read: check --from, which must be a folder or URL that contains the release files"
}

checksum() {
	if command -v sha256sum >/dev/null; then sha256sum; else shasum -a 256; fi | cut -d ' ' -f 1
}

# copy_program SOURCE TARGET keeps a link as a link, unless the file system has none.
copy_program() {
	if [ -L "$1" ] && ln -s "$(readlink "$1")" "$2" 2>/dev/null; then return; fi
	cp "$1" "$2" && chmod 755 "$2"
}

main() {
	latest=https://github.com/coflux-mesh/coflux/releases/latest/download
	from=$latest to=
	if [ -f "$0" ] && [ -f "$(dirname "$0")/SHA256SUMS" ]; then from=$(dirname "$0"); fi
	while [ $# -gt 0 ]; do
		case $1 in
		--from | --to)
			[ -n "${2:-}" ] || fail "$1 needs a value: see --help"
			if [ "$1" = --from ]; then from=${2%/}; else to=$2; fi
			shift 2
			;;
		-h | --help) usage && exit ;;
		*) fail "$1 is not a valid option: see --help" ;;
		esac
	done
	if [ -z "$to" ]; then
		if [ "$(id -u)" = 0 ]; then to=/usr/local/bin; else to=$HOME/.local/bin; fi
	fi

	os=$(uname -s | tr '[:upper:]' '[:lower:]')
	arch=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
	scratch=$(mktemp -d)
	trap 'rm -rf "$scratch"' EXIT
	trap 'exit 1' HUP INT TERM

	fetch SHA256SUMS
	line=$(grep -E "^[0-9a-f]{64}  coflux-[0-9A-Za-z.-]+-$os-$arch\.tar\.gz\$" "$scratch/SHA256SUMS") ||
		fail "$from/SHA256SUMS lists no archive for this machine, which is $os-$arch: check --from"
	[ "$(echo "$line" | wc -l)" -eq 1 ] || fail "$from/SHA256SUMS lists several versions for this machine: put each release in its own folder"
	archive=${line##* }
	fetch "$archive"
	[ "$(checksum <"$scratch/$archive")" = "${line%% *}" ] ||
		fail "$from/$archive does not match its checksum, so nothing was installed: fetch it again"
	tar -xzf "$scratch/$archive" -C "$scratch"

	{ mkdir -p -- "$to" 2>/dev/null && [ -w "$to" ]; } || fail "$to cannot be written: choose another folder with --to, or use sudo"
	to=$(CDPATH='' cd -- "$to" && pwd)
	for program in coflux coflux-node; do
		file=$scratch/${archive%.tar.gz}/$program
		[ -f "$file" ] || continue # before 0.6.0, macOS had the client only
		# A program that is running cannot be overwritten, but it can be replaced.
		{ rm -f "$to/.$program.new" && copy_program "$file" "$to/.$program.new" && mv -f "$to/.$program.new" "$to/$program"; } ||
			{ rm -f "$to/.$program.new" && fail "$to/$program cannot be written: see the error above"; }
		echo "Installed $to/$program"
	done
	"$to/coflux" version
	found=$(command -v coflux) || found=
	[ "$found" = "$to/coflux" ] || echo "These programs are not on your PATH yet. To fix this, run: export PATH=\"$to:\$PATH\""
}

# Call main on the last line, so that a partially downloaded script does nothing.
main "$@"
