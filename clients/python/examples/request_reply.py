import threading

import ferrymq


def serve(requests: ferrymq.Consumer) -> None:
    for delivery in requests:
        try:
            with delivery:
                try:
                    delivery.reply(delivery.message, delivery.message.text.upper())
                except ferrymq.MQError as error:
                    if error.reason != ferrymq.Reason.UNKNOWN_OBJECT_NAME:
                        raise
                    print("the requester has gone, and its reply queue with it")
        except ferrymq.BackedOutError:
            print("backed out; the request will be delivered again")


with ferrymq.connect() as connection, connection.requester() as requester:
    with connection.consume("ORDERS", selector="kind = 'query'") as requests:
        server = threading.Thread(target=serve, args=[requests])
        server.start()
        query = ferrymq.Message("any news?", properties={"kind": "query"})
        print(requester.request("ORDERS", query, timeout=30).text)
    server.join()
