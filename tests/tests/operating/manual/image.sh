# docs/operate/containers.md: the image, as three nodes in one Podman pod that has no network but its own loopback.

set -o pipefail
# Its own storage, so that the machine's containers and images are not touched.
podman() {
    PATH=$PATH:/usr/sbin ~/tools/podman --root ~/podman/root --runroot ~/podman/run --tmpdir ~/podman/tmp \
        --runtime ~/tools/runc --cgroup-manager cgroupfs --events-backend none "$@"
}
finish() {
    set +ex
    for name in mq1 mq2 mq3; do podman logs --tail 10 $name; done >&3 2>&1
    tail -n 5 ~/*.log >&3
    podman pod rm --force --time 0 mq
}
trap finish EXIT

ln -s "$REPOSITORY/deploy" deploy
doc operate/containers/build-the-image.1 /tmp/ ~/ 'docker build' 'podman build --pull=never --network none'

cp deploy/compose/setup.sh .
sh setup.sh
. ./.env
elect_after 10s cluster
# The nodes share one network, so each listens on an address of its own.
for n in 1 2 3; do
    printf '[advertise]\naddress = "mq%s:1414"\n' $n >>cluster/node$n/ferrymq.toml
    echo "127.0.0.1$n mq$n" >>hosts
    sed -i -e "s/0\.0\.0\.0/127.0.0.1$n/" -e 's/^\[storage\]/&\nmax_message = "1MiB"\nsegment = "2MiB"\njournal = "16MiB"/' \
        cluster/node$n/ferrymq.toml
done

# The restrictions of compose.yml. Podman's default limits may be above this machine's own.
for line in 'user: ${OWNER' 'read_only: true' 'tmpfs: [/tmp]' 'cap_drop: [ALL]' no-new-privileges 'MEMORY:-1g' 'nofile: 65536'; do
    grep -F "$line" deploy/compose/compose.yml
done
files=$(($(ulimit -Hn) < 65536 ? $(ulimit -Hn) : 65536))
container() {
    podman run --pod mq --pull=never --no-hosts -v ~/hosts:/etc/hosts:ro --user $OWNER:0 --read-only --read-only-tmpfs=false --tmpfs /tmp \
        --cap-drop ALL --security-opt no-new-privileges --memory 1g --ulimit nofile=$files:$files --ulimit nproc=4096:4096 "$@"
}
# cli NAME ARGUMENTS...: the service `cli` of compose.yml.
sed -n 's/^ *\(FERRYMQ_[A-Z]*\): /\1=/p' deploy/compose/compose.yml >cli.env
cli() { container --rm -i --name $1 --network container:pause -v ~/cluster/admin:/etc/ferrymq:ro --env-file cli.env localhost/ferrymq "${@:2}"; }

# Podman's own infrastructure container takes no --ulimit, so this one holds the network.
podman pod create --name mq --infra=false
container -d --name pause --network none -v "$(realpath tools/catatonit)":/pause:ro --entrypoint /pause localhost/ferrymq -P
# node NUMBER OPTION ARGUMENTS...
node() {
    container $2 --name mq$1 --network container:pause -v ~/cluster/node$1:/etc/ferrymq:ro -v mq$1:/var/lib/ferrymq \
        -v ~/cluster/backup:/backup localhost/ferrymq "${@:3}"
}
for n in 1 2 3; do node $n --rm store create; done
for n in 3 2 1; do node $n --detach; done
in_sync() { eventually 'cli status replica status --wait </dev/null'; }
in_sync
eventually "cli define mqsc -e 'DEFINE QLOCAL(LOAD) REPLACE' </dev/null"

# Batches of ten, at most five ahead of the consumer.
numbers() {
    set +x
    for ((last = 10; ; last += 10)); do
        seq $((last - 9)) $last
        if [ -e enough ]; then break; fi
        if ((last > 50)); then eventually "grep -qx $((last - 50)) got"; fi
    done
}
numbers | tee sent | cli producer put LOAD --lines --persistent &>producer.log &
producer=$!
cli consumer get LOAD --lines --count all --wait 5m </dev/null >got 2>consumer.log &
consumer=$!
# The newest message arrives, unless the consumer has ended.
flows() { eventually "grep -qx $(tail -n 1 sent) got || ! kill -0 $consumer"; }
eventually 'test -s sent'

# Each node gets a new container on its old volume.
for n in 1 2 3; do
    flows
    podman stop --time 120 mq$n
    [ "$(podman wait mq$n)" = 0 ]
    podman rm mq$n
    node $n --detach
    in_sync
done
touch enough
wait $producer
flows

# As process 1, a client obeys SIGTERM.
podman stop --time 120 consumer
status=0
wait $consumer || status=$?
[ $status = 130 ]
# `get` prints before it commits, and says so if a hand-over backed that out.
if grep 'may be delivered again' consumer.log; then sort -nu -o got got; fi
cmp sent got

cli backup backup create /backup/after </dev/null
ferrymq backup verify cluster/backup/after
