#!/bin/sh
# Checks an installed ferrymq: three nodes on loopback, in a temporary directory, pass a message over a TLS channel.
# A further command then runs as an application of that cluster.
set -eu
if [ $# -lt 1 ]; then
    echo "usage: $0 FERRYMQ_BINARY [COMMAND...]" >&2
    exit 2
fi
ferrymq=$(realpath -e "$1")
work=$(mktemp -d)
nodes=
finish() {
    [ $? -eq 0 ] || tail -n 20 "$work"/*.log >&2 || true
    kill $nodes 2>/dev/null || true
    wait
    rm -rf "$work"
}
trap finish EXIT
trap 'exit 1' INT TERM
cd "$work"
"$ferrymq" init cluster --nodes 3 --port 0 >/dev/null
for n in 1 2 3; do
    "$ferrymq" serve --config cluster/node$n/ferrymq.toml >node$n.log 2>&1 &
    nodes="$nodes $!"
done
. cluster/admin.env
for qmgr in QM1 QM2 QM3; do
    timeout 120 sh -c 'until "$0" mqsc -m "$1" -e "DISPLAY QLOCAL(ORDERS)"; do sleep 0.2; done' "$ferrymq" $qmgr >wait.log 2>&1
done
. cluster/app.env
"$ferrymq" put ORDERS.QM2 'over the river' >/dev/null
[ "$("$ferrymq" get ORDERS -m QM2 --wait 90s)" = 'over the river' ]
echo "$ferrymq: three nodes passed a message over a channel"
shift
"$@"
