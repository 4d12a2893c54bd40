#!/bin/sh
# Builds the Go, Node.js and Java examples from the packaged files, in DIRECTORY/package. `cargo xtask test --all` calls it.
# Their downloads stay in DIRECTORY/cache, with which the guide and the test of the schema build offline.
set -eu
if [ $# -ne 1 ]; then
    echo "usage: $0 DIRECTORY" >&2
    exit 2
fi
mkdir -p "$1"
out=$(realpath "$1")
rm -rf "$out/package" "$out/partial"
"$(dirname "$0")/../../deploy/packages/documents.sh" "$out/partial"

export GOCACHE="$out/cache/go-build" GOMODCACHE="$out/cache/go-modules" GOFLAGS='-modcacherw -buildvcs=false' CGO_ENABLED=0
cd "$out/partial/clients/grpc-go"
buf generate
go build

cd ../grpc-node
npm install --no-audit --no-fund --ignore-scripts --cache "$out/cache/npm"
npm config get registry >"$out/cache/npm/registry"

cd ../grpc-java
export MAVEN_OPTS="${MAVEN_OPTS:--XX:TieredStopAtLevel=1 -XX:+UseSerialGC}"
mvn --batch-mode --quiet -Dmaven.repo.local="$out/cache/maven" compile

mv "$out/partial" "$out/package"
