import ferrymq

with ferrymq.connect() as connection:
    order = ferrymq.Message("order 1001", persistent=True, properties={"region": "EU"})
    message_id = connection.put("ORDERS", order)
    print(f"put {message_id.hex()} at {connection.queue_manager}")
