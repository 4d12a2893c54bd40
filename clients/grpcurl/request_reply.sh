. "$(dirname "$0")/call.sh"
# The requester puts a request (type 1) that names a reply queue.
id=$(jq -n '{queue: "ORDERS", message: {data: ("any news?" | @base64),
  descriptor: {messageType: 1, replyToQueue: "REPLIES"}}}' | call Put | jq -r .messageId)
# The server replies (type 2), with the request's message id as the correlation id.
jq -n --arg id "$id" '{queue: "ORDERS", messageId: $id}' | call Get | jq '.message | {
  queue: .descriptor.replyToQueue, objectQueueManager: .descriptor.replyToQueueManager,
  message: {data: (.data | @base64d | ascii_upcase | @base64),
    descriptor: {messageType: 2, correlationId: .descriptor.messageId}}}' | call Put >/dev/null
# The requester waits for that correlation id.
jq -n --arg id "$id" '{queue: "REPLIES", correlationId: $id, waitMs: 30000}' |
  call Get | jq -r '.message.data | @base64d'
