"""Client channel definition tables in IBM MQ's JSON format."""
