# docs/operate/kubernetes.md: the Helm chart as the packages have it, on one API server.

set -o pipefail
here=$(dirname "${BASH_SOURCE[0]}")
"$REPOSITORY/deploy/packages/documents.sh" .
trap 'tail -n 12 ~/out ~/*.log >&3' EXIT
. "$here/control_plane.sh"

# These act on the release mq in $namespace. `has KIND[/NAME] CONDITION` checks an object or a list of the core API with jq.
upgrade() { helm upgrade mq deploy/helm/ferrymq -n $namespace --reuse-values "$@"; }
objects() { api "api/v1/namespaces/$namespace/$1"; }
has() { objects "$1" | jq -e "$2"; }

# refused TEXT COMMAND...
refused() {
    local error
    if error=$(set +x; "${@:2}" 2>&1); then return 1; fi
    [[ $error == *"$1"* ]]
}

. "$here/releases.sh" &>releases.log &
releases=$!
. "$here/procedures.sh"
wait $releases
