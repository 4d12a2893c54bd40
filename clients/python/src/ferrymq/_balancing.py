"""Follows the requests of a uniform cluster to move to another member."""

import contextlib
import logging
from collections.abc import Callable
from typing import Protocol

from ._connector import Connector
from ._gate import Gate
from ._retry import Deadline
from ._session import Session
from ._tasks import Callback, Host, wait
from .errors import MQError, Reason
from .v1 import balancing_pb2 as balancing
from .v1 import messaging_pb2 as pb

_SERVICE = "/ferrymq.v1.Balancing/"
_FIRST_CALL_SECONDS = 1.0
"""A connection that ends sooner is never asked to move."""
_CHECK_SECONDS = 1.0
"""How often the open handles are checked for a change that the queue manager should know."""
_CALL_SECONDS = 90.0
"""A node holds `AwaitMove` for 60 s."""
_ERROR_PAUSE_SECONDS = 5.0
_TRANSACTION_SECONDS = 10.0
"""How long a move waits for a commit, before the queue manager may ask another instance."""
_DRAIN_SECONDS = 2.0
"""How long new work is delayed while other work ends."""
_ARRIVAL_SECONDS = 3.0
"""How long new work is delayed while the session and the handles are opened on the target."""

_log = logging.getLogger("ferrymq")


class DeclinedError(Exception):
    def __init__(self, obstacle: balancing.Obstacle) -> None:
        self.obstacle = obstacle


class MovableHandle(Protocol):
    """A queue or subscription handle, as a move sees it."""

    is_durable: bool

    @property
    def is_of_requester(self) -> bool: ...

    def is_on(self, session: Session) -> bool: ...

    async def reopen(self, target: Session) -> Callback: ...


class OpenObjects:
    """The objects of a connection that follow a move, and those that prevent one."""

    def __init__(self) -> None:
        self.handles: dict[MovableHandle, None] = {}
        """A move opens these on its target."""
        self.obstacles: dict[MovableHandle | bytes, balancing.Obstacle] = {}
        """By their cause: a handle, or the id of a unit of work that is in doubt."""

    def first_obstacle(self) -> balancing.Obstacle:
        return next(iter(self.obstacles.values()), balancing.OBSTACLE_UNSPECIFIED)


class Balancer:
    """Runs as long as one session is the connection's current one."""

    def __init__(
        self,
        host: Host,
        connector: Connector,
        session: Session,
        objects: OpenObjects,
        switch_to: Callable[[Session], None],
        *,
        homeward: bool = False,
    ) -> None:
        """`homeward`: a call needs the target, so only a loss prevents the move."""
        self._homeward = homeward
        self._leaves_replies = homeward and not any(h.is_of_requester for h in objects.handles)
        self._host = host
        self._connector = connector
        self._session = session
        self._objects = objects
        self._switch_to = switch_to

    async def run(self) -> None:
        name = self._session.transport.identity.queue_manager
        report = balancing.AwaitMoveRequest(queue_manager=name, instance=self._session.instance)
        await wait(timeout=_FIRST_CALL_SECONDS)
        while True:
            try:
                answer = await self._await_move(report)
            except MQError:
                await wait(timeout=_ERROR_PAUSE_SECONDS)
                continue
            await wait(timeout=answer.pause_ms / 1000)
            if not answer.HasField("move"):
                continue
            try:
                await self.move(answer.move)
                return
            except DeclinedError as declined:
                report.declined_because = declined.obstacle
            except Exception as error:  # Also of a function that supplies the password.
                target = answer.move.queue_manager
                self._host.notify(_log.warning, "cannot move to %s: %s", target, error)
                report.declined_because = balancing.OBSTACLE_TARGET_UNUSABLE
            report.declined = answer.move.id

    async def _await_move(self, report: balancing.AwaitMoveRequest) -> balancing.AwaitMoveResponse:
        """The answer is empty if the report has become outdated. The next call ends this one."""
        report.obstacle = self._objects.first_obstacle()
        response, transport = balancing.AwaitMoveResponse, self._session.transport
        call = self._host.spawn(
            transport.call("AwaitMove", report, response, _CALL_SECONDS, _SERVICE)
        )
        try:
            while not await wait(call, timeout=_CHECK_SECONDS):
                if self._objects.first_obstacle() != report.obstacle:
                    return response()
            return call.result()
        finally:
            call.cancel()

    async def move(self, move: balancing.Move) -> None:
        self._check_handles()
        gate = self._session.gate
        with contextlib.ExitStack() as stay:
            transport = await self._connector.member(self._session.transport.channel, move)
            stay.callback(transport.close)
            stay.callback(gate.disarm)
            gate.arm(leaves_replies=self._leaves_replies)
            await _drain(gate)
            self._check_handles()
            target = self._connector.new_session(transport)
            arrival = self._host.spawn(self._arrive(target, move))
            stay.callback(arrival.cancel)
            if not await wait(arrival, timeout=_ARRIVAL_SECONDS):
                raise MQError(Reason.HOST_NOT_AVAILABLE, f"no answer in {_ARRIVAL_SECONDS:g} s")
            adoptions = arrival.result()
            target.check_open()
            self._check_handles()
            stay.pop_all()
        self._switch_to(target)
        for adopt in adoptions:
            adopt()

    async def _arrive(self, target: Session, move: balancing.Move) -> list[Callback]:
        # Any answer shows that the session has started.
        await wait(target.submit(pb.SessionCall(unlock=pb.UnlockCall())))
        target.check_open()
        if not self._homeward:
            await self._confirm(target, move)
        handles = [handle for handle in self._objects.handles if handle.is_on(self._session)]
        opening = [self._host.spawn(handle.reopen(target)) for handle in handles]
        for task in opening:
            await wait(task)
        return [task.result() for task in opening]

    async def _confirm(self, target: Session, move: balancing.Move) -> None:
        request = balancing.ConfirmArrivalRequest(instance=target.instance, move=move)
        response = balancing.ConfirmArrivalResponse
        answer = await target.transport.call(
            "ConfirmArrival", request, response, _ARRIVAL_SECONDS, _SERVICE
        )
        if not answer.confirmed:
            raise DeclinedError(balancing.OBSTACLE_TARGET_FULL)

    def _check_handles(self) -> None:
        for cause, obstacle in self._objects.obstacles.items():
            if isinstance(cause, bytes) or not self._homeward:
                raise DeclinedError(obstacle)
            # The target itself refuses a durable subscription that it does not have.
            follows = cause.is_of_requester and not self._leaves_replies
            if cause.is_on(self._session) and not (follows or cause.is_durable):
                raise DeclinedError(obstacle)


async def _drain(gate: Gate) -> None:
    """Wait until an armed gate has closed between transactions, and all work has ended."""
    patience = Deadline(_TRANSACTION_SECONDS)
    while not gate.is_drained:
        if not patience.remaining():
            raise DeclinedError(gate.unfinished() or balancing.OBSTACLE_TRANSACTION)
        if not gate.is_closed:
            await gate.changed(patience.remaining())
        delay = Deadline(_DRAIN_SECONDS)
        while gate.is_closed and not gate.is_drained:
            if not delay.remaining():
                raise DeclinedError(balancing.OBSTACLE_CONCURRENT_WORK)
            await gate.changed(delay.remaining())
