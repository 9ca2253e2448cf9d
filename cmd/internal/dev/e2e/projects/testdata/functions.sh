# shellcheck shell=bash
# The functions that the scripts in projects.txt use.

flows() { cp "$TESTDATA/flows.py" "$1"; }

entry_points() {
  printf '\n[project.scripts]\nshop = "shop.flows:main"\n' >>pyproject.toml
  printf '[project.entry-points."shop.plugins"]\nfirst = "shop.flows"\n' >>pyproject.toml
}

pipfile() { printf '[[source]]\nname = "mirror"\nurl = "%s"\nverify_ssl = false\n[packages]\n' "$UV_DEFAULT_INDEX" >Pipfile; }

library() {
  uv init --lib --vcs none "$1"
  sed -i 's/^requires-python.*/requires-python = ">=3.10"/' "$1/pyproject.toml"
}

repository() { library "$1"; git init -q "$1"; commit "$1" first; }

# commit DIR VALUE changes a repository's module.
commit() {
  echo "VALUE = '$2'" >"$1/src/$(basename "$1")/__init__.py"
  git -C "$1" add .; git -C "$1" -c user.name=Test -c user.email=test@example.com commit -qm "$2"
}

# workspace creates members that depend on each other in a chain, and one that is unrelated.
workspace() {
  printf '[tool.uv.workspace]\nmembers = ["packages/*"]\n' >pyproject.toml
  library packages/core; library packages/util; library packages/other
  uv init --package --vcs none --name shop packages/shop-jobs; flows packages/shop-jobs/src/shop
  uv add --no-sync --package core util gamma; uv add --no-sync --package shop core alpha; uv add --no-sync --package other delta
}
