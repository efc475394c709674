"""What ``ovnloom explain`` says if it cannot read what it needs."""

from __future__ import annotations

import pytest
from aiohttp import web

from ovnloom.cli.explain.collect import Sources
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.config import Config
from ovnloom.core.kube.kinds import NODES
from ovnloom.core.kube.resource import Key
from tests.core.kube.test_misbehaving import serving


@pytest.mark.parametrize(("answers", "said"), [(True, "the API server refuses: "), (False, "the API server cannot be asked: ")])
async def test_whether_it_refuses_or_nobody_answers(answers: bool, said: str) -> None:
    async def handler(request: web.Request) -> web.Response:
        if not answers and request.transport:
            request.transport.close()
        return web.json_response({"kind": "Status", "code": 403, "reason": "Forbidden", "message": "not yours"}, status=403)

    async with serving(handler) as client:
        with pytest.raises(ConfigError, match=f"cannot read /api/v1/nodes/n1: {said}"):
            await Sources(client, "", "", None, Config()).live_object(NODES, Key("nodes", "", "n1"))
