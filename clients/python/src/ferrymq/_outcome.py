"""Asks a queue manager for the outcome of a put or commit whose answer was lost."""

import contextlib
from dataclasses import dataclass

from ._connector import Connector
from ._retry import Backoff, is_transient, uptime
from ._tasks import Host, Interrupted
from ._thread_host import run_alone
from ._transport import Transport
from .errors import InDoubtError, MQError
from .v1 import messaging_pb2 as pb


@dataclass(frozen=True)
class Inquiry:
    connector: Connector
    transport: Transport
    """The connection on which the work was sent."""
    unit_id: bytes
    sent_at: float
    put: pb.PutRequest | None
    """The destination and persistence of a put; None for a commit."""

    def __call__(self, timeout: float) -> bool:
        """For `InDoubtError.resolve`, which must work after the connection has closed."""
        return run_alone(lambda host: self.committed(host, timeout))

    async def committed(self, host: Host, timeout: float) -> bool:
        return (await self.resolve(host, timeout)).state == pb.UNIT_OF_WORK_STATE_COMMITTED

    async def resolve(self, host: Host, timeout: float) -> pb.ResolveUnitOfWorkResponse:
        """Return the final outcome, or raise `InDoubtError`."""
        backoff = Backoff(timeout)
        try:
            while True:
                try:
                    outcome = await self._ask(self.connector.on(host), backoff)
                    break
                except MQError as error:
                    if not is_transient(error) or not await backoff.pause():
                        raise self.doubt(
                            "cannot be asked; call resolve() when it is back"
                        ) from error
        except Interrupted as interruption:
            raise self.unanswered() from interruption.error
        # A restart forgets a non-persistent put, which nodes up to 0.3 then report as backed out.
        persistence = self.put.message.descriptor.persistence if self.put else None
        is_stored = persistence != pb.PERSISTENCE_NON_PERSISTENT
        backed_out = is_stored and outcome.state == pb.UNIT_OF_WORK_STATE_BACKED_OUT
        if backed_out or outcome.state == pb.UNIT_OF_WORK_STATE_COMMITTED:
            return outcome
        raise self.doubt("has no record of it; check at the receiver before repeating it")

    def unanswered(self) -> InDoubtError:
        return self.doubt("did not give the outcome before the call ended; call resolve()")

    def doubt(self, advice: str) -> InDoubtError:
        name = self.transport.identity.queue_manager
        text = f"unit of work {self.unit_id.hex()} is in doubt: the answer was lost, and "
        return InDoubtError(f"{text}{name} {advice}", name, self.unit_id, self)

    async def _ask(self, connector: Connector, backoff: Backoff) -> pb.ResolveUnitOfWorkResponse:
        try:
            return await self._call(await connector.connect(backoff, self.transport, same=True))
        except MQError:
            # The other members of a uniform cluster answer for one that has handed over.
            # Any other queue manager refuses its id.
            is_group = (connector.settings.queue_manager or "").startswith("*")
            if is_group and backoff.remaining():
                with contextlib.suppress(MQError):
                    return await self._call(await connector.connect(backoff, self.transport))
            raise

    async def _call(self, new: Transport) -> pb.ResolveUnitOfWorkResponse:
        with contextlib.closing(new):
            request = pb.ResolveUnitOfWorkRequest(
                unit_of_work_id=self.unit_id,
                age_ms=int((uptime() - self.sent_at) * 1000),
                queue_manager_id=self.transport.identity.queue_manager_id,
                put=self.put,
            )
            response = pb.ResolveUnitOfWorkResponse
            timeout = self.connector.settings.connect_timeout
            return await new.call("ResolveUnitOfWork", request, response, timeout)
