import ferrymq

with ferrymq.connect() as connection, connection.consume("ORDERS", idle_timeout=2) as orders:
    for delivery in orders:
        try:
            with delivery:  # Commits the get and the put together; an exception backs both out.
                delivery.put("ORDERS.QM2", f"checked {delivery.message.text}")
            print(f"forwarded {delivery.message.text}")
        except ferrymq.BackedOutError:
            print("backed out; the order will be delivered again")
