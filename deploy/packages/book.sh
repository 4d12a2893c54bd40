#!/bin/sh
# Adds html/ to a directory that documents.sh has written: the manual as a book that can be browsed and searched offline.
set -eu
if [ $# -ne 1 ]; then
    echo "usage: $0 DOCUMENTS_DIRECTORY" >&2
    exit 2
fi
mdbook=${MDBOOK:-mdbook}
if ! command -v "$mdbook" >/dev/null; then
    echo "$0: mdbook is missing; put it on the PATH, or name it in MDBOOK" >&2
    exit 1
fi
documents=$(realpath -e "$1")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp "$(dirname "$0")/book.toml" "$work"
rm -rf "$documents/html"
cp -R "$documents" "$work/src"
cd "$work/src"

# The book starts above docs/, so that links to examples and the chart work.
{
    echo '[FerryMQ](README.md)'
    echo
    sed '1d; s,](\([^)]\),](docs/\1,' docs/SUMMARY.md
} >SUMMARY.md
# mdBook renders only the pages that the summary lists.
list() {
    printf '%s\n' "- [$1]()"
    shift
    for page; do
        grep -qF "]($page)" SUMMARY.md || echo "  - [$(sed -n '/^# /{s///p;q}' "$page")]($page)"
    done
}
list 'Design decisions' docs/adr/*.md >>SUMMARY.md
list 'Changes and examples' $(find -- * -name '*.md' ! -path SUMMARY.md | sort) >>SUMMARY.md
"$mdbook" build --dest-dir "$documents/html" "$work"
