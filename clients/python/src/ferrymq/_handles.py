"""Queue and subscription handles that survive a reconnect."""

from __future__ import annotations

from ._link import Handle, Link
from ._session import Session
from .errors import MQError, Reason
from .v1 import messaging_pb2 as pb

_MQQDT_PERMANENT_DYNAMIC = 2
_MQQDT_TEMPORARY_DYNAMIC = 3


def close_handle(
    session: Session, handle: int, option: pb.CloseOption = pb.CLOSE_OPTION_UNSPECIFIED
) -> None:
    session.call(pb.SessionCall(close=pb.CloseCall(handle=handle, option=option)))


class QueueHandle(Handle[pb.OpenAnswer]):
    """An open queue. A dynamic queue keeps its name when it is restored."""

    def __init__(self, link: Link, call: pb.OpenCall, *, delete_dynamic: bool = False) -> None:
        self._call = call
        self._delete_dynamic = delete_dynamic
        self._definition_type = 0
        super().__init__(link)

    @property
    def name(self) -> str:
        return self._call.dynamic_queue or self._call.queue

    @property
    def is_temporary(self) -> bool:
        return self._definition_type == _MQQDT_TEMPORARY_DYNAMIC

    def _open(self, session: Session) -> pb.OpenAnswer:
        call = pb.SessionCall(open=self._call)
        try:
            opened = session.call(call).open
        except MQError as error:
            survived = self._definition_type == _MQQDT_PERMANENT_DYNAMIC
            if error.reason != Reason.OBJECT_ALREADY_EXISTS or not survived:
                raise
            call.open.queue = self.name
            return session.call(call).open
        if self._call.dynamic_queue:
            inquire = pb.InquireCall(handle=opened.handle, names=["DefinitionType"])
            for attribute in session.call(pb.SessionCall(inquire=inquire)).inquire.attributes:
                self._definition_type = attribute.integer
            is_dynamic = self._definition_type >= _MQQDT_PERMANENT_DYNAMIC
            if not is_dynamic or opened.resolved_queue == self._call.queue:
                close_handle(session, opened.handle)
                raise MQError(Reason.OPTIONS_ERROR, "not a model queue", self._call.queue)
            self._call.dynamic_queue = opened.resolved_queue
        return opened

    def _release(self) -> None:
        if self._delete_dynamic and self._definition_type == _MQQDT_PERMANENT_DYNAMIC:
            close_handle(self._session, self._state.handle, pb.CLOSE_OPTION_DELETE_PURGE)
        else:
            close_handle(self._session, self._state.handle)


class SubscriptionHandle(Handle[pb.SubscribeAnswer]):
    """A subscription with a managed queue."""

    def __init__(self, link: Link, call: pb.SubscribeCall) -> None:
        self._call = call
        self._removed = False
        # Its publications wait at one queue manager: moving on would abandon them.
        self.pins_queue_manager = call.durable
        super().__init__(link)

    def remove(self) -> None:
        def remove_on(session: Session) -> None:
            state = self.on(session)
            close_handle(session, state.queue_handle)
            close_handle(session, state.handle, pb.CLOSE_OPTION_REMOVE_SUBSCRIPTION)

        self._link.run(remove_on)
        self._removed = True
        self.close()

    def _open(self, session: Session) -> pb.SubscribeAnswer:
        return session.call(pb.SessionCall(subscribe=self._call)).subscribe

    def _release(self) -> None:
        if not self._removed:
            close_handle(self._session, self._state.queue_handle)
            close_handle(self._session, self._state.handle)
