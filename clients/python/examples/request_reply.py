import threading

import ferrymq


def serve(requests: ferrymq.Consumer) -> None:
    for delivery in requests:
        with delivery:
            delivery.reply(delivery.message, delivery.message.text.upper())


with ferrymq.connect() as connection, connection.requester() as requester:
    with connection.consume("ORDERS", selector="kind = 'query'") as requests:
        server = threading.Thread(target=serve, args=[requests])
        server.start()
        query = ferrymq.Message("any news?", properties={"kind": "query"})
        print(requester.request("ORDERS", query, timeout=30).text)
    server.join()
