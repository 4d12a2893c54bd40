"""Moves numbered messages through a queue of QM1 while the replication suite fails it over.

For each line on stdin it prints one, once new messages have arrived. It ends with its input.
"""

import itertools
import select
import sys

import ferrymq

with ferrymq.connect("QM1", connect_timeout=60, in_doubt_timeout=120) as connection:
    for number in itertools.count():
        asked = select.select([sys.stdin], [], [], 0)[0]
        connection.put("PYTHON", str(number))
        message = connection.get("PYTHON", timeout=120)
        assert message, number
        assert message.text == str(number), (number, message)
        if asked:
            if not sys.stdin.readline():
                break
            print(number, flush=True)
    assert connection.get("PYTHON") is None
