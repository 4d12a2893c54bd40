#!/bin/sh
# Copies the manual and the files that it uses into a directory. A link to any other file of the repository becomes that file's path.
set -eu
if [ $# -ne 1 ]; then
    echo "usage: $0 OUTPUT_DIRECTORY" >&2
    exit 2
fi
mkdir -p "$1"
out=$(realpath "$1")
cd "$(dirname "$0")/../.."

# Never list all of cluster-config or deploy/compose, which hold private keys once they have been used.
set -- LICENSE README.md CHANGELOG.md docs proto \
    clients/grpc-go/buf.gen.yaml clients/grpc-go/go.mod clients/grpc-go/go.sum clients/grpc-go/orders.go \
    clients/grpc-java/pom.xml clients/grpc-java/src clients/grpc-node/orders.mjs clients/grpc-node/package.json \
    clients/grpcurl clients/python/README.md clients/python/examples/*.py \
    clients/java/bridge/README.md clients/java/bridge/bridge.properties clients/java/wildfly/standalone.xml \
    clients/spring-boot/README.md clients/spring-boot/catalogue.txt clients/spring-boot/pom.xml \
    clients/spring-boot/queues.mqsc clients/spring-boot/src \
    cluster-config/*.env cluster-config/*.mqsc cluster-config/*.toml cluster-config/ccdt.json \
    crates/ferrymq-amqp/CONFORMANCE.md crates/ferrymq-client/examples \
    deploy/compose/prometheus.yml deploy/docker deploy/grafana deploy/haproxy deploy/helm deploy/packages/smoke-test.sh \
    deploy/prometheus deploy/systemd
cp -R --parents -t "$out" "$@"
rm -rf "$out"/docs/reference/*.py "$out/docs/reference/__pycache__"

# In Java, the getter of a field named `descriptor` collides with protobuf's own. This copy has the same binary and JSON forms.
mkdir -p "$out/proto-java"
(cd proto && cp -R --parents -t "$out/proto-java" ferrymq/v1 ferrymq/queues)
sed -i -e '1i // Generated from proto/ferrymq/v1/messaging.proto, for Java: the field Message.descriptor is named mqmd.' \
    -e '/ folder proto-java, /d' \
    -e 's/^\(  MessageDescriptor\) descriptor = 1;/\1 mqmd = 1 [json_name = "descriptor"];/' \
    "$out/proto-java/ferrymq/v1/messaging.proto"

for page in $(find "$@" -name '*.md'); do
    for link in $(grep -oE '\]\([[:alnum:]_./-]+[#)]' "$page" | tr -d ']()#' | sort -u); do
        target=$(dirname "$page")/$link
        if [ -e "$target" ] && [ ! -e "$out/$target" ]; then
            path=$(realpath -s --relative-to=. "$target")
            old="\($link(#[^)]*)?\)"
            new="\`$path\` in the repository"
            sed -i -zE "s,\[($path|${path##*/})\]$old,$new,g; s,\[([^][]*)\]$old,\1 ($new),g" "$out/$page"
        fi
    done
done
