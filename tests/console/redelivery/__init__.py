"""The parts of test_redelivery.py."""
