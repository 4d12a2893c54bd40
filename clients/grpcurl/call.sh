# call METHOD: reads JSON requests from stdin and prints one JSON response per line.
# It needs grpcurl, jq and the variables of app.env. ADDRESS names a node.
set -euo pipefail
call() {
  grpcurl -cacert "$FERRYMQ_CA" -cert "$FERRYMQ_CERT" -key "$FERRYMQ_KEY" \
    -H 'ferrymq-channel: APP.SVRCONN' -H "ferrymq-queue-manager: $FERRYMQ_QMGR" \
    -d @ "${ADDRESS:-127.0.0.1:1414}" "ferrymq.v1.Messaging/$1" | jq -c --unbuffered .
}
