. "$(dirname "$0")/call.sh"
jq -n '{queue: "ORDERS", message: {data: ("order 1001" | @base64), descriptor: {format: "MQSTR"}}}' | call Put
