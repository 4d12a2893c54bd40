#!/bin/sh
# Writes what compose.yml needs: certificates and configuration in cluster/, and .env.
set -eu
cd "$(dirname "$0")"
ferrymq init cluster --hosts mq1,mq2,mq3 >/dev/null
for config in cluster/node?/ferrymq.toml; do
    sed -i -e 's|^data_dir = .*|data_dir = "/var/lib/ferrymq/data"|' \
        -e 's|^metrics = .*|metrics = "0.0.0.0:9157"|' "$config"
    printf '\n[metrics]\npeers = ["OU=Monitoring,O=FerryMQ"]\n' >>"$config"
done
mkdir -p cluster/prometheus/data cluster/admin
mkdir -m 700 cluster/backup
ferrymq cert client CN=prometheus,OU=Monitoring,O=FerryMQ --dir cluster/certs --out cluster/prometheus/client >/dev/null
cp cluster/certs/ca.crt cluster/prometheus
cp -p cluster/certs/ca.crt cluster/certs/admin.* cluster/admin

# The containers run as the owner of the private keys, and never as root.
owner=$(id -u)
if [ "$owner" -eq 0 ]; then
    owner=10001
    chown -R "$owner" cluster/node? cluster/prometheus cluster/admin cluster/backup
fi
umask 077
printf 'OWNER=%s\nGRAFANA_PASSWORD=%s\n' "$owner" "$(head -c 18 /dev/urandom | base64)" >.env
echo 'Create the data directories: for node in mq1 mq2 mq3; do docker compose run --rm $node store create; done'
echo "Next: docker compose up -d. The password of Grafana's user admin is in $PWD/.env."
