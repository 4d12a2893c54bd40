. "$(dirname "$0")/call.sh"
coproc SESSION { call Session; }
unit=$(head -c 16 /dev/urandom | base64)
ask() { # Sends one call and sets $answer. An error ends the script, which backs the work out.
  jq -n --arg unit "$unit" "{calls: [$1]}" >&"${SESSION[1]}"
  read -r frame <&"${SESSION[0]}"
  answer=$(jq '.answers[0] | if .error then .error | halt_error else . end' <<<"$frame")
}
ask '{callId: 1, begin: {unitOfWorkId: $unit}}'
ask '{callId: 2, get: {syncpoint: $unit, get: {queue: "ORDERS", waitMs: 2000}}}'
jq -r '.get.message.data // empty | @base64d' <<<"$answer"
ask '{callId: 3, commit: {unitOfWorkId: $unit}}'
