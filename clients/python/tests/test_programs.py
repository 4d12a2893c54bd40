"""Signals, abandoned loops, exits, fork, the GIL and gevent."""

import contextlib
import signal
import subprocess
import sys
import threading

import pytest
from harness import PATIENCE, background, contents, fails, wait_until


@pytest.fixture
def interrupt_when():
    """Raises TimeoutError in the main thread once a condition is true."""

    def expire(*_):
        raise TimeoutError

    def start(condition):
        main = threading.main_thread().ident
        background(lambda: wait_until(condition) and signal.pthread_kill(main, signal.SIGUSR1))

    previous = signal.signal(signal.SIGUSR1, expire)
    yield start
    signal.signal(signal.SIGUSR1, previous)


def test_a_commit_after_an_interrupted_get_consumes_nothing(dev, local, orders, interrupt_when):
    with dev.connect() as connection:
        transaction = connection.transaction()
        interrupt_when(lambda: "IPPROCS(1)" in dev.mqsc(f"DISPLAY QSTATUS({orders}) IPPROCS"))
        with pytest.raises(TimeoutError):
            transaction.get(orders, timeout=PATIENCE)
        local.put(orders, "order")
        with fails(2003, "interrupted"):
            transaction.commit()
        assert wait_until(lambda: contents(local, orders)) == [("order", 0)]


@pytest.mark.parametrize("prefetch", [1, 5])
def test_a_finished_loop_holds_nothing(dev, local, prefetch):
    queue, received = dev.define("NOSHARE"), []
    for number in range(4):
        for delivery in local.consume(queue, idle_timeout=0.05, prefetch=prefetch):
            with delivery:
                received.append(delivery.message.text)
        local.put(queue, str(number))
    assert received == ["0", "1", "2"]
    local.put(queue, "4")
    kept = local.consume(queue, prefetch=prefetch)
    for delivery in kept:
        delivery.commit()
        break
    assert wait_until(lambda: contents(local, queue)) == [("4", 0)]


def test_a_loop_that_ends_no_delivery_finishes_and_releases_them(local, orders):
    for text in "ab":
        local.put(orders, text)
    assert [d.message.text for d in local.consume(orders, idle_timeout=0)] == ["a", "b"]
    wait_until(lambda: contents(local, orders) == [("a", 0), ("b", 0)])


@pytest.mark.parametrize(("status", "count"), [(None, 0), (0, 0), (1, 1), ("failed", 1)])
def test_only_a_failing_exit_counts_against_a_delivery(local, orders, status, count):
    local.put(orders, "x")
    with pytest.raises(SystemExit), local.consume(orders) as consumer, next(consumer):
        sys.exit(status)
    assert contents(local, orders) == [("x", count)]


def test_an_unprintable_exception_counts_and_is_raised(local, orders):
    class UnprintableError(Exception):
        def __str__(self):
            return 1

    local.put(orders, "x")
    with pytest.raises(UnprintableError), next(local.consume(orders)):
        raise UnprintableError
    assert contents(local, orders) == [("x", 1)]


@pytest.mark.parametrize(("error", "count"), [(KeyboardInterrupt, 0), (KeyError, 1)])
def test_closing_counts_an_open_delivery_only_after_a_failure(dev, local, orders, error, count):
    local.put(orders, "x")
    with contextlib.suppress(error), dev.connect() as connection:
        delivery = next(connection.consume(orders))
        raise error(delivery.message.text)
    assert wait_until(lambda: contents(local, orders)) == [("x", count)]


def test_an_exit_without_close_counts_nothing_against_unseen_messages(dev, local, orders):
    for text in "abc":
        local.put(orders, text)
    script = "import ferrymq as f, sys; d = next(c := f.connect().consume(sys.argv[1], prefetch=5))"
    dev.python(script, orders)
    wait_until(lambda: len(contents(local, orders)) == 3)
    assert contents(local, orders) == [("a", 0), ("b", 0), ("c", 0)]


CLOSE_AT_EACH_POINT = """
import contextlib, faulthandler, itertools, os, sys, ferrymq
queue, closes = sys.argv[1:]
package = os.path.dirname(ferrymq.__file__)
connection = ferrymq.connect()
for point in itertools.count(0, 1 if closes == "consumer" else 4):
    faulthandler.dump_traceback_later(60, exit=True)
    if closes == "connection":
        connection = ferrymq.connect()
    connection.put(queue, "x")
    consumer, points = connection.consume(queue, prefetch=10), itertools.count()

    def handler(frame, event, _):
        # Runs where a signal handler can.
        if event in ("call", "c_return") and frame.f_code.co_filename.startswith(package):
            if next(points) == point:
                globals()[closes].close()

    sys.setprofile(handler)
    with contextlib.suppress(ferrymq.BackedOutError):
        if delivery := consumer.receive():
            delivery.commit()
    sys.setprofile(None)
    globals()[closes].close()
    if next(points) <= point:
        break
print(point)
"""


@pytest.mark.parametrize("closes", ["consumer", "connection"])
def test_close_in_a_signal_handler_never_deadlocks(dev, local, orders, closes):
    assert int(dev.python(CLOSE_AT_EACH_POINT, orders, closes)) > 20
    assert {count for _, count in contents(local, orders)} == {0}


FORK = """
import asyncio, os, signal, sys, ferrymq
queue = sys.argv[1]

async def put():
    from ferrymq import aio
    async with aio.connect() as connection:
        await connection.put(queue, "asyncio")

with ferrymq.connect() as connection:
    connection.put(queue, "held")
    delivery = next(connection.consume(queue))
    if sys.argv[2] == "asyncio":
        asyncio.run(put())
    if not (child := os.fork()):
        signal.alarm(60)
        try:
            connection.put(queue, "inherited")
        except ferrymq.MQError as error:
            print(error)
        try:
            if sys.argv[2] == "asyncio":
                asyncio.run(put())
        except ferrymq.MQError as error:
            print(error)
        sys.exit(0)
    assert os.waitpid(child, 0)[1] == 0
    delivery.commit()
"""


@pytest.mark.parametrize("interface", ["threads", "asyncio"])
def test_a_forked_child_is_refused_at_once_and_leaves_the_parent_alone(
    cluster, qm1, queue, interface
):
    command = [sys.executable, "-c", FORK, queue, interface]
    output = subprocess.check_output(command, env=cluster.environment("app"), text=True)
    assert "connect after the fork" in output
    assert ("spawn" in output) == (interface == "asyncio")
    assert qm1.texts(queue) == ([] if interface == "threads" else ["asyncio"])


CHILDREN = """
import asyncio, multiprocessing, os, time, ferrymq.aio

async def main():
    async with ferrymq.aio.connect() as connection:
        for _ in range(50):
            await connection.publish("nobody", "x")
            child = multiprocessing.get_context("fork").Process(target=time.sleep, args=[0.02])
            child.start()
            child.join()
            assert child.exitcode == 0
    assert "GRPC_ENABLE_FORK_SUPPORT" not in os.environ

asyncio.run(main())
"""


def test_children_of_an_asyncio_program_that_do_not_connect_run(dev):
    dev.python(CHILDREN)


WITHOUT_FORK_SUPPORT = """
import os, signal
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"
import ferrymq
with ferrymq.connect():
    if not os.fork():
        signal.alarm(60)
        try:
            ferrymq.connect()
        except ferrymq.MQError as error:
            print(error, flush=True)
        os._exit(0)
    os.wait()
"""


def test_a_child_that_would_hang_without_fork_support_is_refused(dev):
    assert "spawn" in dev.python(WITHOUT_FORK_SUPPORT)


GEVENT = """
from gevent import monkey
monkey.patch_all()
import sys, ferrymq, gevent, grpc.experimental.gevent
try:
    ferrymq.connect()
except ferrymq.MQError as error:
    print(error)
grpc.experimental.gevent.init_gevent()
with ferrymq.connect() as connection:
    waiting = gevent.spawn(connection.get, sys.argv[1], timeout=60)
    connection.put(sys.argv[1], "green")
    print(waiting.get().text)
"""


def test_gevent_is_named_until_grpcio_is_prepared_for_it(cluster, queue):
    command = [sys.executable, "-c", GEVENT, queue]
    output = subprocess.check_output(command, env=cluster.environment("app"), text=True)
    refusal, text = output.splitlines()
    assert ("init_gevent()" in refusal, text) == (True, "green")


@pytest.mark.parametrize("setup", ["pass", "sys.frozen = True"])
def test_tls_needs_no_usable_tmpdir_and_leaves_no_child_process(cluster, tmp_path, setup):
    (long := tmp_path / ("x" * 120)).mkdir()
    script = f"""import os, sys, ferrymq; {setup}
with ferrymq.connect() as connection:
    try:
        os.waitpid(-1, os.WNOHANG)
    except ChildProcessError:
        print(connection.user)"""
    environment = cluster.environment("app") | {"TMPDIR": str(long)}
    assert subprocess.check_output([sys.executable, "-c", script], env=environment) == b"app\n"


HOLD_THE_GIL = """
import ctypes, sys, ferrymq
with ferrymq.connect(heartbeat_timeout=30) as connection:
    connection.put(sys.argv[1], "x")
    with next(connection.consume(sys.argv[1])):
        ctypes.PyDLL(None).sleep(43)
"""


@pytest.fixture(scope="module", autouse=True)
def native_calls(shared_cluster, dev):
    """A node pings after 30 s of silence, and waits 10 s for the answer.

    Those times are fixed, so these programs run beside the file's other tests.
    """
    shared_cluster.start()
    shared_cluster.nodes[0].mqsc("DEFINE QLOCAL(NATIVE) DEFPSIST(YES)")
    targets = [(dev.define(), dev.environment), ("NATIVE", shared_cluster.environment("app"))]
    programs = [
        subprocess.Popen([sys.executable, "-c", HOLD_THE_GIL, queue], env=environment)
        for queue, environment in targets
    ]
    yield programs
    for program in programs:
        program.kill()
        program.wait()


def test_a_native_call_that_outlasts_the_nodes_ping_commits(native_calls):
    assert [program.wait() for program in native_calls] == [0, 0]
