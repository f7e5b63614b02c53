#!/usr/bin/env bash
# Generates the reference, builds the manual as a site, and checks every link within it. `make docs` runs this file.
#
#   deploy/docs.sh [--check]      --check: fail if a generated page is stale, and change no file of the repository
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/env.sh"
cd "$REDLATCH_ROOT"

redlatch_need mdbook=0.5.2
redlatch_need lychee=0.23.0

deploy/programs/build.sh
"$CARGO_TARGET_DIR/debug/redlatch-reference" --programs "$CARGO_TARGET_DIR/debug" "$@"

book="$(mktemp -d)"
trap 'rm -rf "$book"' EXIT
mkdir "$book/src"
cp docs/book.{toml,css} "$book"
# The site has the repository's layout and each file that a page links to, so the same links work in both.
cp -r ./*.md docs "$book/src"
grep -roP --include='*.md' '\]\(\K[^):#]+(?=[)#])' ./*.md docs | sed 's|[^/]*:||' |
    xargs -d '\n' realpath --canonicalize-missing --relative-to=. | grep -Ev '^(docs/|[^/]*\.md$)' | sort -u |
    xargs -d '\n' cp -r --parents -t "$book/src"
{
    sed 's/^## /# /; s|](|](docs/|; s|docs/\.\./||' docs/README.md
    printf '\n[All pages](docs/README.md)\n'
} >"$book/src/SUMMARY.md"

site="$CARGO_TARGET_DIR/manual"
# mdBook only warns of text that it takes for an HTML tag, and drops that text.
MDBOOK_LOG=warn mdbook build "$book" --dest-dir "$site" 2>&1 | tee "$book/warnings"
[ ! -s "$book/warnings" ]
grep -q 'first-landing' "$site"/searchindex*.js
lychee --offline --include-fragments --index-files index.html --no-progress --root-dir "$site" "$site/**/*.html"
echo "docs: open $site/index.html"
