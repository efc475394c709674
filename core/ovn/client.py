"""The one OVSDB client that monitors tables: the controller's session, the agent's switch and ``monitor`` all use it.

Updates and transactions share a connection, on which the server sends the update of a commit before the answer to it. So when ``transact``
returns, the listener has received what was committed.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from ovnloom.core.ovn import connection
from ovnloom.core.ovn.connection import Answer, Conditions, Idl, Listener, Options, Status


class Client:
    """Connects to *remote* in the background, again after each failure, and calls *listener* in the event loop."""

    def __init__(self, remote: str, database: str, listener: Listener, options: Options, where: Conditions | None = None) -> None:
        self._loop = asyncio.get_running_loop()
        self._idl = Idl(remote, database, listener, self._post, options)
        self._idl.select(where or {})
        self._connection = connection.Connection(self._idl, f"ovsdb-{database}")
        self._api = connection.Api(self._connection)
        self._one_at_a_time = asyncio.Lock()
        self._answer: asyncio.Future[Any] | None = None
        self._tasks: set[asyncio.Task[Any]] = set()
        self._connection.start()

    @property
    def requests(self) -> int:
        """How many ``transact`` requests were sent."""
        return self._idl.requests

    def transact(self, operations: Sequence[Mapping[str, Any]]) -> asyncio.Task[Answer]:
        """Sends *operations* (RFC 7047, 5.2) as one transaction, once. Shield the task when you await it."""
        transaction = self._api.create_transaction()
        transaction.add(connection.Apply(self._api, operations))
        return self._submit(transaction)

    def call(self, work: Callable[[Idl], None]) -> asyncio.Task[Any]:
        """Runs *work* in the connection's thread, after the transactions that were submitted before. Shield the task when you await it."""
        return self._submit(connection.Job(lambda: work(self._idl)))

    def close(self) -> None:
        """Ends the connection. A transaction that waits for its answer gets ``AGAIN``."""
        self._connection.close()
        self._deliver(Answer(Status.AGAIN))

    async def stop(self, grace: float | None = None) -> None:
        """As ``close``, and waits for the thread, at most *grace* seconds."""
        self.close()
        await asyncio.to_thread(self._connection.thread.join, grace)

    def _submit(self, job: connection.SingleTryTransaction | connection.Job) -> asyncio.Task[Any]:
        task = self._loop.create_task(self._run_in_turn(job))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def _run_in_turn(self, job: connection.SingleTryTransaction | connection.Job) -> Any:
        async with self._one_at_a_time:
            if not self._connection.is_running:
                return Answer(Status.AGAIN)
            self._answer = self._loop.create_future()
            job.results = connection.ResultCallback(lambda answer: self._post(self._deliver, answer))
            self._connection.submit(job)
            return await self._answer

    def _post(self, function: Callable[..., None], *arguments: Any) -> None:
        with suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(function, *arguments)

    def _deliver(self, answer: Any) -> None:
        if self._answer is None or self._answer.done():
            return
        if isinstance(raised := getattr(answer, "ex", None), BaseException):
            self._answer.set_exception(raised)
        else:
            self._answer.set_result(answer)
