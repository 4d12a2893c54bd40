# Helpers of the scenarios. They run in an empty directory, with $REPOSITORY set and the code blocks of their pages in
# blocks/PAGE/HEADING.N.sh or .mqsc, where N counts the blocks under that heading.

# doc PAGE/HEADING.N [OLD NEW]...: runs a block after replacing placeholders, and leaves its output in ~/out.
doc() {
    local file text
    file=$(ls ~/blocks/"$1".*)
    text=$(<"$file")
    shift
    while (($#)); do
        [[ $text == *"$1"* ]]
        text=${text//"$1"/"$2"}
        shift 2
    done
    # A node that is slow to answer makes this check fail, as documented.
    text=${text//ferrymq cluster health/eventually \'ferrymq cluster health\'}
    # A new file, because a background process of an earlier block may still write to the old one.
    rm -f ~/out
    if [[ $file == *.mqsc ]]; then ferrymq mqsc <<<"$text"; else eval "$text"; fi >>~/out
}
touch ~/out
exec 3>&1
trap 'tail -n 40 ~/out >&3' EXIT

printed() { grep -qF -- "$1" ~/out; }
mqsc() { ferrymq mqsc -e "$@"; }
depth() { mqsc "DISPLAY QLOCAL($1) CURDEPTH" | grep -F "CURDEPTH($2)"; }

# create_cluster NODES [OPTION]...: writes cluster/, with small journals that are quick to create, and connects as its administrator.
create_cluster() {
    ferrymq init cluster --hosts "$(yes $host | head -"$1" | paste -sd,)" --port $port "${@:2}"
    sed -i 's/^\[storage\]/&\nmax_message = "1MiB"\nsegment = "2MiB"\njournal = "16MiB"/' cluster/node?/ferrymq.toml
    # No spontaneous elections on an overloaded machine.
    elect_after 20s cluster
    . cluster/admin.env
}

# serve_cluster NODES: starts them, with logs in N.log. The first is last: it would lose an election timeout if nobody listened.
serve_cluster() {
    for n in $(seq "$1" -1 1); do
        ferrymq serve --config cluster/node$n/ferrymq.toml >$n.log 2>&1 &
        eventually "(: </dev/tcp/$(listener $n peer | tr : /))"
    done
}

# listener NODE KEY: an address from the node's [listen].
listener() { sed -n "s/^$2 = \"\(.*\)\"/\1/p" ~/cluster/node"$1"/ferrymq.toml | head -1; }

# application_reads DIR QUEUE...: the application of that cluster can read these local queues of the current queue manager and no others,
# and no record exposes a transmission queue or failed messages.
application_reads() {
    local directory=~/$1 queues queue status readable=()
    shift
    queues=$({ ferrymq queue list; ferrymq queue list SYSTEM.CLUSTER.TRANSMIT; } | awk '$2 == "QLOCAL" { print $1 }')
    for queue in $queues; do
        status=0
        ferrymq browse "$queue" --channel APP.SVRCONN --cert "$directory/certs/app.crt" --key "$directory/certs/app.key" >/dev/null || status=$?
        [[ $status == [045] ]]
        if ((status != 5)); then readable+=("$queue"); fi
    done
    [ "${readable[*]}" = "$*" ]
    [ "$(ferrymq config check -o json | jq -c .warnings)" = '[]' ]
}
