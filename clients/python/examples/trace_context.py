"""Passes W3C trace context. With OpenTelemetry, the properties are the carrier."""

import ferrymq

with ferrymq.connect() as connection:
    # opentelemetry.propagate.inject(carrier) fills it from the current span.
    carrier = {"traceparent": "00-7d1c9e52a04b4f6c8e3d5b2a19f07c64-3f9a1c7e5b2d8046-01"}
    connection.put("ORDERS", ferrymq.Message("order 1002", properties={**carrier}))

    with connection.transaction() as transaction:
        if message := transaction.get("ORDERS", timeout=30):
            # opentelemetry.propagate.extract(message.properties) returns the sender's context.
            print("continuing", message.properties["traceparent"])
