"""Messages generated from proto/ferrymq/v1/messaging.proto."""
