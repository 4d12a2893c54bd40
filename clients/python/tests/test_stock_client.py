"""A client generated from messaging.proto, with grpcio's default settings, loses no message."""

import os
import random
import runpy
from queue import SimpleQueue

import grpc
import pytest
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import (
    ProtoReflectionDescriptorDatabase,
)
from grpc_tools import protoc
from harness import PATIENCE, ROOT, background, wait_until

from ferrymq.v1 import messaging_pb2 as pb

METADATA = [("ferrymq-channel", "APP.SVRCONN")]


@pytest.fixture(scope="module")
def generated(tmp_path_factory):
    out = tmp_path_factory.mktemp("generated")
    outputs = [f"--{kind}_out={out}" for kind in ("python", "pyi", "grpc_python")]
    files = ["ferrymq/v1/messaging.proto", "ferrymq/v1/balancing.proto"]
    assert protoc.main(["protoc", f"-I{ROOT}/proto", *outputs, *files]) == 0
    return out / "ferrymq/v1"


@pytest.fixture
def channel(cluster, qm1):
    files = (cluster.tls[name].read_bytes() for name in ("ca", "key", "cert"))
    with grpc.secure_channel(qm1.address, grpc.ssl_channel_credentials(*files)) as channel:
        yield channel


@pytest.fixture
def stub_class(generated):
    return runpy.run_path(generated / "messaging_pb2_grpc.py")["MessagingStub"]


@pytest.fixture
def stub(stub_class, channel):
    return stub_class(channel)


@pytest.fixture
def session(stub):
    """Sends calls in one frame and returns their answers in the same order."""
    frames = SimpleQueue()
    responses = stub.Session(iter(frames.get, None), metadata=METADATA)

    def ask(*calls):
        frames.put(pb.SessionRequest(calls=[{"call_id": n, **c} for n, c in enumerate(calls, 1)]))
        answers = []
        while len(answers) < len(calls):
            answers.extend(next(responses).answers)
        return sorted(answers, key=lambda answer: answer.call_id)

    yield ask
    frames.put(None)


def put(stub, queue, data, **fields):
    return stub.Put(pb.PutRequest(queue=queue, message={"data": data}, **fields), metadata=METADATA)


@pytest.mark.parametrize("suffix", ["py", "pyi"])
@pytest.mark.parametrize("module", ["messaging_pb2", "balancing_pb2"])
def test_the_packaged_stubs_match_the_proto_file(generated, module, suffix):
    name = f"{module}.{suffix}"
    packaged = ROOT / "clients/python/src/ferrymq/v1" / name
    is_current = packaged.read_text() == (generated / name).read_text()
    assert is_current, "regenerate the stubs as clients/python/README.md describes"


# Only the node enforces the short deadline. A busy machine can delay a response in transit by more
# than that, and a client that gives up then loses the message, as documented.
@pytest.mark.parametrize(
    "deadline",
    [{"metadata": [*METADATA, ("grpc-timeout", "50m")]}, {"metadata": METADATA, "timeout": 1}],
)
def test_a_get_that_waits_up_to_its_deadline_loses_nothing(stub, qm1, queue, deadline):
    # The node ends a longer wait itself, before the deadline.
    endless = pb.GetRequest(queue=queue, wait_ms=PATIENCE * 2000)
    wait_until(lambda: stub.Get.future(endless, **deadline).exception(PATIENCE) is None)
    # The server's gRPC library reports its own timeout as CANCELLED.
    timeouts = (grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.CANCELLED)
    sent, got = [str(number) for number in range(100)], []
    producer = background(lambda: [put(stub, queue, text.encode()) for text in sent])
    while not producer.done():
        request = pb.GetRequest(queue=queue, wait_ms=1000)
        call = stub.Get.future(request, **deadline)
        if call.code() not in timeouts and call.result().HasField("message"):
            got.append(call.result().message.data.decode())
    producer.result()
    wait_until(lambda: sorted(got + qm1.texts(queue)) == sorted(sent))


def test_a_message_above_the_default_receive_limit_stays(stub, session, connection, queue):
    data = random.Random(1).randbytes(4 << 20)
    put(stub, queue, data)
    with pytest.raises(grpc.RpcError, match="2080"):
        stub.Get(pb.GetRequest(queue=queue), metadata=METADATA)
    assert session({"get": {"get": {"queue": queue}}})[0].error.reason == 2080
    assert connection.get(queue).data == data


def test_a_session_sends_no_chunks_unasked(stub, session, queue):
    data = random.Random(1).randbytes(1 << 20)
    put(stub, queue, data)
    assert session({"get": {"get": {"queue": queue}}})[0].get.message.data == data


def test_a_session_refuses_another_queue_managers_name(stub, session, qm1, queue):
    put(stub, queue, b"stays")
    assert (
        session({"get": {"get": {"queue": queue, "queue_manager": "QM2"}}})[0].error.reason == 2058
    )
    assert qm1.texts(queue) == ["stays"]


def test_a_commit_sent_behind_a_refused_put_backs_out(session, qm1, queue):
    unit = os.urandom(16)
    answers = session(
        {"begin": {"unit_of_work_id": unit}},
        {"put": {"syncpoint": unit, "put": {"queue": queue, "message": {}}}},
        {"put": {"syncpoint": unit, "put": {"queue": "MISSING", "message": {}}}},
        {"commit": {"unit_of_work_id": unit}},
    )
    assert [answer.error.reason for answer in answers] == [0, 0, 2085, 2003]
    assert qm1.texts(queue) == []


def test_an_id_repeats_only_the_same_put(stub, qm1, queue):
    unit = os.urandom(16)
    ids = {put(stub, queue, b"a", unit_of_work_id=unit).message_id for _ in range(2)}
    with pytest.raises(grpc.RpcError, match="9020"):
        put(stub, queue, b"b", unit_of_work_id=unit)
    assert (len(ids), qm1.texts(queue)) == (1, ["a"])


def test_calls_that_time_out_do_not_cut_the_connection(stub, qm1, queue):
    request = pb.GetRequest(queue=queue, wait_ms=PATIENCE * 1000)
    waiting = stub.Get.future(request, metadata=METADATA)
    stub.Handshake(pb.HandshakeRequest(), metadata=METADATA)
    with qm1.frozen():
        calls = [stub.Handshake.future(pb.HandshakeRequest(), 0.3, METADATA) for _ in range(60)]
        assert {call.code() for call in calls} == {grpc.StatusCode.DEADLINE_EXCEEDED}
    put(stub, queue, b"x")
    assert waiting.result(PATIENCE).message.data == b"x"


def test_errors_name_the_code_and_the_cause(stub, queue):
    with pytest.raises(grpc.RpcError, match="ferrymq-channel"):
        stub.Get(pb.GetRequest(queue=queue))
    with pytest.raises(grpc.RpcError, match=r"2085.*MISSING"):
        put(stub, "MISSING", b"")
    with pytest.raises(grpc.RpcError, match="2031"):
        put(stub, queue, bytes(5 << 20))


def test_reflection_serves_the_service_and_its_error_details(channel):
    database = ProtoReflectionDescriptorDatabase(channel)
    assert "ferrymq.v1.Messaging" in database.get_services()
    assert database.FindFileContainingSymbol("google.rpc.ErrorInfo").package == "google.rpc"


def test_the_bindings_socket_works_with_the_documented_option(stub_class, bindings_node, os_user):
    with grpc.insecure_channel(
        f"unix:{bindings_node.bindings}", [("grpc.default_authority", "localhost")]
    ) as channel:
        assert stub_class(channel).Handshake(pb.HandshakeRequest()).user == os_user


def test_gzip_requests_are_accepted_within_the_limits_of_their_plain_size(stub, queue):
    options = {"metadata": METADATA, "compression": grpc.Compression.Gzip}
    data = b"order " * 100_000
    request = pb.PutRequest(queue=queue, message={"data": data})
    stub.Put(request, **options)
    frames = [pb.SessionRequest(calls=[{"call_id": n, "put": {"put": request}}]) for n in (1, 2)]
    answers = [a for frame in stub.Session(iter(frames), **options) for a in frame.answers]
    assert [answer.WhichOneof("answer") for answer in answers] == ["put", "put"]
    for _ in range(3):
        assert stub.Get(pb.GetRequest(queue=queue), **options).message.data == data
    with pytest.raises(grpc.RpcError, match=r"2031.*storage\.max_message"):
        stub.Put(pb.PutRequest(queue=queue, message={"data": bytes(120 << 20)}), **options)
