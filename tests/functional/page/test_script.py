from __future__ import annotations

import pytest

from ovnloom.sandbox import web
from ovnloom.sandbox.paths import default_cache
from tests.browser import need


@pytest.mark.node  # not among the fast tests, which download nothing
@pytest.mark.on_demand
def test_the_script_has_no_type_error_and_is_current() -> None:
    need("npm")
    stale = [name for name, text in web.built(default_cache()).items() if (web.STATIC / name).read_text() != text]
    assert not stale, "run ./loom web"
